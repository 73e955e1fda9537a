package balancer

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/host/listen"
	"reparto/internal/server"
)

// announce reports that s has started: first where it listens, and then the limits of its memory.
// A person at a terminal gets the addresses as a table too, and sizes with units.
func (o *settings) announce(cmd *cobra.Command, s *server.Server) {
	logsText := cmd.Flag("log").Value.String() == "text" && o.Log.Enabled(cmd.Context(), slog.LevelInfo)
	forPerson := logsText && display.IsTerminal(cmd.ErrOrStderr())
	ports := portsOf(s)
	if forPerson {
		_, _ = io.WriteString(cmd.ErrOrStderr(), o.addressTable(ports)) // as with the log, a failed write stops nothing
	}
	o.logStart(ports)
	o.logMemory(forPerson)
}

// addressTable returns the open ports and the console's URL, as text for a terminal.
func (o *settings) addressTable(p cli.Ports) string {
	var table strings.Builder
	table.WriteString("The balancer listens on:\n")
	for _, port := range []struct {
		name    string
		address net.Addr
		hasTLS  bool
	}{
		{"gRPC", p.GRPC, o.TLS != nil},
		{"HTTP", p.HTTP, o.HTTP.TLS},
		{"text clients", p.LegacyClients, o.LegacyTLS},
		{"text workers", p.LegacyWorkers, o.LegacyTLS},
	} {
		if port.address == nil {
			continue
		}
		address := cli.Target(port.address)
		if port.hasTLS {
			address += " (TLS)"
		}
		fmt.Fprintf(&table, "  %-14s%s\n", port.name, address)
	}
	if console := o.consoleURL(p.HTTP); console != "" {
		fmt.Fprintf(&table, "The console is at %s\n", console)
	}
	return table.String() + "\n"
}

// logStart logs in one line what an operator needs to know about a balancer that starts: the version, the store,
// the kind of access control, the address of each port, and the console's URL.
func (o *settings) logStart(p cli.Ports) {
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
	port("grpc", p.GRPC)
	port("http", p.HTTP)
	port("text-clients", p.LegacyClients)
	port("text-workers", p.LegacyWorkers)
	if console := o.consoleURL(p.HTTP); console != "" {
		fields = append(fields, "console", console)
	}
	o.Log.Info("balancer started", fields...)
}

func portsOf(s *server.Server) cli.Ports {
	p := cli.Ports{GRPC: s.Addr(), HTTP: s.HTTPAddr()}
	if text := s.Legacy(); text != nil {
		p.LegacyClients, p.LegacyWorkers = text.ClientAddr(), text.WorkerAddr()
	}
	return p
}

// portFlags returns the flag of each port, with its address.
func (o *settings) portFlags() []listen.Flag {
	return []listen.Flag{
		{Name: "--grpc", Address: o.Address},
		{Name: "--http", Address: o.HTTP.Address},
		{Name: "--legacy-clients", Address: o.Legacy.ClientAddress},
		{Name: "--legacy-workers", Address: o.Legacy.WorkerAddress},
	}
}
