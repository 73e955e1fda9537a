package main

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"reparto/client"
)

// The sizes of payloads in the tables of unary calls and of messages, in bytes.
const smallPayload, largePayload = 100, 1 << 20

// The rows and the column that the README uses too.
const plainStubName, streamStubName = "Reparto", "Reparto, stubs on `Conn()`"

var someCallers = column{"64 callers", shareOrCount}

// unaryTable compares what can stand between generated stubs and a service.
func unaryTable(z scale) table {
	oneCaller, manyCallers := column{"1 caller", shareOrCount}, column{"1,024 callers", shareOrCount}
	largeCalls := column{"16 of 1 MiB", shareOrCount}
	smallCost, largeCost := column{"processor time for a call", duration}, column{"for 1 MiB", duration}
	return table{
		name: "unary", head: "in front",
		columns: []column{oneCaller, someCallers, manyCallers, largeCalls, smallCost, largeCost},
		paired: &pairing{
			passes: z.count(6),
			shares: []column{oneCaller, someCallers, manyCallers, largeCalls},
			loads: []sliceLoad{
				{1, smallPayload, func(rate, _ float64) cells { return cells{oneCaller.title: rate} }},
				{64, smallPayload, func(rate, cost float64) cells { return cells{someCallers.title: rate, smallCost.title: cost} }},
				{1024, smallPayload, func(rate, _ float64) cells { return cells{manyCallers.title: rate} }},
				{16, largePayload, func(rate, cost float64) cells { return cells{largeCalls.title: rate, largeCost.title: cost} }},
			},
		},
		rows: []row{
			{name: noFrontName, start: unaryCalls(noGRPCFront, dialPlain)},
			{name: "HAProxy, 1 thread", start: unaryCalls(haproxyGRPC(1), dialPlain), baseline: true},
			{name: "HAProxy, 2 threads", start: unaryCalls(haproxyGRPC(2), dialPlain), baseline: true},
			{name: "Nginx", start: unaryCalls(nginxGRPC, dialPlain), baseline: true},
			{name: "Traefik", start: unaryCalls(traefikGRPC, dialPlain)},
			{name: plainStubName, start: unaryCalls(servicesFront(balancerProgram(), self), dialPlain), startRelease: releaseCalls},
			{name: forwardName, start: unaryCalls(forwardGRPC, dialPlain)},
			{name: streamStubName, start: unaryCalls(servicesFront(balancerProgram(), self), dialSDK)},
		},
	}
}

// releaseCalls has plain stubs before the balancer and the workers of an earlier release.
func releaseCalls(r release) contenderStarter {
	return unaryCalls(servicesFront(r.path("balancer"), driver{r.path("peers")}), dialPlain)
}

// dialer opens a connection for stubs, which the stage closes.
type dialer func(s *stage, address string) (grpc.ClientConnInterface, error)

func dialPlain(s *stage, address string) (grpc.ClientConnInterface, error) {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(grpcWindow), grpc.WithStaticConnWindowSize(grpcWindow))
	if err != nil {
		return nil, err
	}
	s.onEnd(func() { _ = conn.Close() })
	return conn, nil
}

func dialSDK(s *stage, address string) (grpc.ClientConnInterface, error) {
	c, err := client.Dial(address)
	if err != nil {
		return nil, err
	}
	s.onEnd(func() { _ = c.Close() })
	// -previous also compiles this program with SDKs that lack the method.
	sdk, ok := any(c).(interface {
		Conn() grpc.ClientConnInterface
	})
	if !ok {
		return nil, errors.New("this SDK has no Client.Conn")
	}
	return sdk.Conn(), nil
}

// startStubs starts a front, and returns a stub for each of its addresses.
func (s *stage) startStubs(ctx context.Context, start grpcFrontStarter, open dialer) ([]testpb.BenchmarkServiceClient, []string, error) {
	f, err := start(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	var stubs []testpb.BenchmarkServiceClient
	for _, address := range f.addresses {
		conn, err := open(s, address)
		if err != nil {
			return nil, nil, err
		}
		stubs = append(stubs, testpb.NewBenchmarkServiceClient(conn))
	}
	// Traefik listens before it has its routes.
	return stubs, f.pids, await(ctx, func() error {
		_, err := stubs[0].UnaryCall(ctx, request(nil))
		return err
	})
}

func unaryCalls(start grpcFrontStarter, open dialer) contenderStarter {
	return func(ctx context.Context, s *stage) (contender, error) {
		stubs, pids, err := s.startStubs(ctx, start, open)
		call := func(ctx context.Context, caller int, payload []byte) ([]byte, error) {
			response, err := stubs[caller%len(stubs)].UnaryCall(ctx, request(payload))
			return response.GetPayload().GetBody(), err
		}
		return contender{call, pids}, err
	}
}

func request(payload []byte) *testpb.SimpleRequest {
	return &testpb.SimpleRequest{Payload: &testpb.Payload{Body: payload}}
}
