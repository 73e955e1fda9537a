package server

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc"

	"reparto/internal/host/listen"
)

// serveLocalHealth starts to answer health checks at listen.HealthSocket, until ctx ends. A balancer works without that
// socket, so a failure is only logged.
func (s *Server) serveLocalHealth(ctx context.Context, serving *sync.WaitGroup) {
	name, err := listen.HealthSocket()
	var l net.Listener
	if err == nil {
		l, err = net.Listen("unix", name)
	}
	if err != nil {
		s.o.Log.Warn("local health checks get no answer: their socket can't be opened", "error", err)
		return
	}
	server := grpc.NewServer()
	s.rpc.RegisterHealth(server)
	serving.Go(func() { _ = server.Serve(l) }) // after an error, the checks fail, which reports it
	serving.Go(func() {
		<-ctx.Done()
		server.Stop()
	})
}
