package main

import (
	"cmp"
	"net"
	"strings"

	"reparto/internal/cli"
	"reparto/internal/server"
)

// logStart logs in one line what an operator needs to know about a balancer that
// starts: the version, the store, the kind of access control, and the address of each port.
func (o *settings) logStart(s *server.Server) {
	fields := []any{"version", o.API.Version, "store", o.StoreName(), "auth", cmp.Or(o.Auth, "none"), "tls", o.TLS != nil}
	if strings.HasPrefix(o.Store, "postgres") {
		fields = append(fields, "node", o.Cluster.Node, "lease", o.Cluster.Lease)
	}
	if o.Link.URL != "" {
		fields = append(fields, "link", server.RedactLink(o.Link.URL))
	}
	port := func(name string, address net.Addr) {
		if address != nil {
			fields = append(fields, name, cli.Target(address))
		}
	}
	p := portsOf(s)
	port("grpc", p.GRPC)
	port("http", p.HTTP)
	port("text-clients", p.LegacyClients)
	port("text-workers", p.LegacyWorkers)
	o.Log.Info("balancer started", fields...)
}

func portsOf(s *server.Server) cli.Ports {
	p := cli.Ports{GRPC: s.Addr(), HTTP: s.HTTPAddr()}
	if text := s.Legacy(); text != nil {
		p.LegacyClients, p.LegacyWorkers = text.ClientAddr(), text.WorkerAddr()
	}
	return p
}
