package main

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/cmd/demo/greeter"
	"reparto/worker"
)

// greeterServer is an ordinary gRPC service.
type greeterServer struct {
	greeter.UnimplementedGreeterServer
}

func (greeterServer) SayHello(_ context.Context, p *greeter.Person) (*greeter.Greeting, error) {
	return &greeter.Greeting{Message: "Hello " + p.GetName()}, nil
}

func serviceHandlers() worker.Handlers {
	services := &worker.Services{}
	greeter.RegisterGreeterServer(services, greeterServer{})
	return services.Handlers()
}

// byStub calls the service as any gRPC client does, at the address of the balancer.
func (p *played) byStub(ctx context.Context, address string) {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		p.err = err
		return
	}
	defer conn.Close()
	greeting, err := greeter.NewGreeterClient(conn).SayHello(ctx, &greeter.Person{Name: p.payload})
	p.got, p.err = greeting.GetMessage(), err
}
