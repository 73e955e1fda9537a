package main

import (
	"context"
	"log/slog"
	"net"
	"runtime"

	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/reflection"

	"reparto/worker"
)

// grpcWindow is the static window of plain clients and servers, in bytes. Reparto's SDK has the same.
const grpcWindow = 1 << 20

// echoService answers each message with its payload.
type echoService struct {
	testpb.UnimplementedBenchmarkServiceServer
}

func (echoService) UnaryCall(_ context.Context, r *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	return &testpb.SimpleResponse{Payload: r.GetPayload()}, nil
}

func (echoService) StreamingCall(stream testpb.BenchmarkService_StreamingCallServer) error {
	for {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := stream.Send(&testpb.SimpleResponse{Payload: r.GetPayload()}); err != nil {
			return err
		}
	}
}

// runGRPCSource serves echoService on a port, and says "ready" with its address.
func runGRPCSource(ctx context.Context, _ config, reply say) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.NumStreamWorkers(uint32(runtime.NumCPU())),
		grpc.StaticStreamWindowSize(grpcWindow), grpc.StaticConnWindowSize(grpcWindow))
	testpb.RegisterBenchmarkServiceServer(server, echoService{})
	reflection.Register(server)
	defer context.AfterFunc(ctx, server.Stop)()
	reply("ready", l.Addr().String())
	return server.Serve(l)
}

// runServicesSource serves echoService as a worker, and says "ready" when it has registered.
func runServicesSource(ctx context.Context, c config, reply say) error {
	conn, err := dial(c.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	services := &worker.Services{}
	testpb.RegisterBenchmarkServiceServer(services, echoService{})
	return worker.Run(ctx, conn, services.Handlers(), worker.Options{
		Log: slog.New(slog.DiscardHandler), OnRegistered: func(worker.Registration) { reply("ready", nil) },
	})
}
