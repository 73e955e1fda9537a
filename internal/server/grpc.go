package server

import (
	"context"
	"fmt"
	"net"
	"sync"

	"reparto/internal/host/listen"
	"reparto/internal/host/rawsocket"
)

// listenGRPC binds the gRPC port, and the port in memory of an embedded Server.
func (s *Server) listenGRPC() (err error) {
	if s.o.portless() {
		s.listener = s.o.Embedded.Listen()
		return nil
	}
	s.listener, err = openPort(s.o.Listener, s.o.Address)
	if err == nil && s.o.embedded() {
		s.inner = s.o.Embedded.Listen()
	}
	return err
}

// serveGRPC starts to serve the ports of listenGRPC, until the gRPC border is closed.
// The socket for local health checks stays open until ctx ends.
func (s *Server) serveGRPC(ctx context.Context, serving *sync.WaitGroup, failed chan<- error) {
	if s.o.LocalHealth {
		s.serveLocalHealth(ctx, serving)
	}
	if !s.o.portless() {
		s.o.Log.Info("listening for gRPC", "address", s.listener.Addr().String())
	}
	for _, l := range []net.Listener{s.grpcListener(), s.inner} {
		if l == nil {
			continue
		}
		serving.Go(func() {
			if err := s.rpc.Serve(l); err != nil {
				failed <- fmt.Errorf("gRPC: %w", err)
			}
		})
	}
}

// openPort listens at address, unless the caller has given a listener.
func openPort(given net.Listener, address string) (net.Listener, error) {
	if given != nil {
		return given, nil
	}
	return listen.Open(address)
}

// grpcListener returns the listener that the gRPC border serves.
func (s *Server) grpcListener() net.Listener {
	if s.o.BypassScheduler {
		return rawsocket.Listener(s.listener)
	}
	return s.listener
}
