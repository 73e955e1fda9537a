package main

import (
	"context"
	"log"
	"net"
	"os"

	"google.golang.org/grpc"

	"reparto/worker"
)

// newServices replaces grpc.NewServer. It takes the options only so that the variables and
// imports of the original stay in use.
func newServices([]grpc.ServerOption) *worker.Services { return &worker.Services{} }

// work replaces Serve. The server has no port afterwards.
func work(s *worker.Services, unused net.Listener) error {
	unused.Close()
	conn, err := grpc.NewClient(os.Getenv("BALANCER"), worker.DialOptions(nil)...)
	if err != nil {
		return err
	}
	return worker.Run(context.Background(), conn, s.Handlers(), worker.Options{
		OnRegistered: func(worker.Registration) { log.Print("registered") },
	})
}
