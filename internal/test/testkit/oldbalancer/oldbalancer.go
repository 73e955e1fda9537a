// Package oldbalancer makes a real balancer look like one of the last release, or one that shares its store with
// such a balancer: it announces everything but feature.Release.
package oldbalancer

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// Proxy passes all calls to the real balancer, without their metadata.
type Proxy struct {
	// Address is where it listens.
	Address string

	balancer *grpc.ClientConn
	upgraded atomic.Bool
	running  sync.WaitGroup
}

// Start runs a Proxy for the balancer at an address until the test ends.
func Start(t testing.TB, address string) *Proxy {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // all calls have ended
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{Address: listener.Addr().String(), balancer: conn}
	server := grpc.NewServer(grpc.UnknownServiceHandler(p.forward), grpc.WaitForHandlers(true))
	p.running.Go(func() { _ = server.Serve(listener) }) // it ends by Stop
	t.Cleanup(func() {
		server.Stop()
		p.running.Wait()
	})
	return p
}

// Upgrade lets feature.Release pass from now on, also on open connections.
func (p *Proxy) Upgrade() { p.upgraded.Store(true) }

func (p *Proxy) forward(_ any, caller grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(caller)
	ctx, cancel := context.WithCancel(caller.Context())
	defer cancel()
	balancer, err := p.balancer.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	p.running.Go(func() {
		// An empty message keeps all fields as unknown ones.
		for m := new(emptypb.Empty); caller.RecvMsg(m) == nil; m = new(emptypb.Empty) {
			_ = balancer.SendMsg(m) // RecvMsg below returns the error
		}
		_ = balancer.CloseSend() // it never fails
	})
	for {
		response := newResponse(method)
		err := balancer.RecvMsg(response)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !p.upgraded.Load() {
			hideRelease(response)
		}
		if err := caller.SendMsg(response); err != nil {
			return err
		}
	}
}

func newResponse(method string) proto.Message {
	switch method {
	case pb.AdminService_GetServerInfo_FullMethodName:
		return new(pb.GetServerInfoResponse)
	case pb.TaskService_SubmitStream_FullMethodName:
		return new(pb.SubmitStreamResponse)
	case pb.WorkerService_Work_FullMethodName:
		return new(pb.WorkResponse)
	}
	return new(emptypb.Empty)
}

func hideRelease(response proto.Message) {
	without := func(names []string) []string {
		return slices.DeleteFunc(names, func(name string) bool { return name == feature.Release })
	}
	switch r := response.(type) {
	case *pb.GetServerInfoResponse:
		r.Features = without(r.GetFeatures())
	case *pb.SubmitStreamResponse:
		if limits := r.GetLimits(); limits != nil {
			limits.Features = without(limits.GetFeatures())
		}
	case *pb.WorkResponse:
		if ack := r.GetAck(); ack != nil {
			ack.Features = without(ack.GetFeatures())
		}
	}
}
