package main

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"reparto/internal/test/testkit"
)

const unaryCall = "/" + testService + "/UnaryCall"

func (b *balancer) beginUnary(t *testing.T, body string) <-chan string {
	answer, stub := make(chan string, 1), b.stub(t)
	go func() {
		resp, err := stub.UnaryCall(t.Context(), &testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte(body)}})
		answer <- resp.GetHostname() + status.Convert(err).Message()
	}()
	return answer
}

func TestForwardGRPC_ServerLoadsAtTheStart_CallsWaitForIt(t *testing.T) {
	for name, hasReflection := range map[string]bool{"reflection": true, "names": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, r := startBalancer(t, "127.0.0.1:0"), newReplica("a").withHealth()
			if hasReflection {
				r.withReflection()
			}
			r.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
			b.attach(t, testService+"="+r.start(t).url)
			answer := b.beginUnary(t, "")
			r.health.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
			if got := testkit.Receive(t, "the answer", answer); got != "a" {
				t.Errorf("the call gets %q", got)
			}
		})
	}
}

func TestForwardGRPC_LoadingServerRefusesReflection_IsAskedAgain(t *testing.T) {
	t.Parallel()
	var isLoaded atomic.Bool
	refusals := make(chan struct{}, 100)
	guard := func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if !isLoaded.Load() {
			refusals <- struct{}{}
			return status.Error(codes.FailedPrecondition, "loading")
		}
		return next(srv, s)
	}
	b, r := startBalancer(t, "127.0.0.1:0"), newReplica("a", grpc.StreamInterceptor(guard)).withHealth().withReflection()
	r.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	p := start(t, "-b", b.address, "--forward", testService+"="+r.start(t).url)
	testkit.Receive(t, "the worker has asked", refusals)
	isLoaded.Store(true)
	p.awaitLog(t, "msg=registered", 1)
	if functions := b.workers(t)[0].GetFunctions(); !slices.Contains(functions, unaryCall) {
		t.Errorf("the worker offers %q", functions)
	}
}

// answerChecks makes a server answer its health checks with this code, unless that is OK.
func answerChecks(code *atomic.Uint32) grpc.ServerOption {
	intercept := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		c := codes.Code(code.Load())
		if c != codes.OK && info.FullMethod == healthpb.Health_Check_FullMethodName {
			return nil, status.Error(c, "by an interceptor")
		}
		return next(ctx, req)
	}
	return grpc.UnaryInterceptor(intercept)
}

func TestForwardGRPC_CheckTellsNoHealth_ServerGetsCalls(t *testing.T) {
	for _, c := range []codes.Code{codes.InvalidArgument, codes.ResourceExhausted} {
		var code atomic.Uint32
		code.Store(uint32(c))
		b := startBalancer(t, "127.0.0.1:0")
		b.attach(t, newReplica("a", answerChecks(&code)).withHealth().withReflection().start(t).url)
		if got := answers(t.Context(), t, b.stub(t)); got != "a" {
			t.Errorf("%v: the answers are %q", c, got)
		}
	}
}

func TestForwardGRPC_SickServerIsTooBusyForItsCheck_StaysPaused(t *testing.T) {
	t.Parallel()
	var code atomic.Uint32
	b, r := startBalancer(t, "127.0.0.1:0"), newReplica("a", answerChecks(&code)).withHealth().withReflection()
	r.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	p := b.attach(t, r.start(t).url)
	code.Store(uint32(codes.ResourceExhausted))
	p.awaitLog(t, "by an interceptor", 1)
	if strings.Contains(p.stderr.String(), "the server is ready") {
		t.Error(p.stderr.String())
	}
}

// misdescribing is a reflection stream that adds a reserved range which ends before it begins, as grpc-js does.
type misdescribing struct{ grpc.ServerStream }

func (s misdescribing) SendMsg(m any) error {
	resp, _ := m.(*reflectionpb.ServerReflectionResponse)
	files := resp.GetFileDescriptorResponse().GetFileDescriptorProto()
	if len(files) > 0 {
		ranges := []*descriptorpb.DescriptorProto_ReservedRange{{Start: new(int32(9)), End: new(int32(9))}}
		invalid := []*descriptorpb.DescriptorProto{{Name: new("Old"), ReservedRange: ranges}}
		more, _ := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: invalid})
		files[0] = append(files[0], more...)
	}
	return s.ServerStream.SendMsg(m)
}

func TestForwardGRPC_InvalidDescriptors_UnaryMethodsKeepTheirFunctions(t *testing.T) {
	spoil := func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		return next(srv, misdescribing{s})
	}
	b, r := startBalancer(t, "127.0.0.1:0"), newReplica("a", grpc.StreamInterceptor(spoil)).withReflection()
	p := b.attach(t, r.start(t).url)
	p.awaitLog(t, "descriptors are invalid", 1)
	if functions := b.workers(t)[0].GetFunctions(); !slices.Contains(functions, unaryCall) {
		t.Errorf("the worker offers %q", functions)
	}
	if got := answers(t.Context(), t, b.stub(t)); got != "a" {
		t.Errorf("the answers are %q", got)
	}
}

// stoppingListener stops as a server of grpc-js does, when lastRequest arrives: it takes no more connections, and sends
// a single GOAWAY, which declares that call unprocessed.
type stoppingListener struct{ net.Listener }

func (l stoppingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return &stoppingConn{Conn: conn, l: l}, err
}

type stoppingConn struct {
	net.Conn
	l       net.Listener
	writing sync.Mutex
}

func (c *stoppingConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.Conn.Write(p)
}

func (c *stoppingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !strings.Contains(string(p[:n]), lastRequest) {
		return n, err
	}
	_ = c.l.Close()
	_ = http2.NewFramer(c, nil).WriteGoAway(1, http2.ErrCodeNo, nil)
	_, _ = io.Copy(io.Discard, c.Conn) // until the worker has closed it
	return 0, io.EOF
}

const lastRequest = "the request at which the server stops"

func TestForwardGRPC_ServerDeclaresACallUnprocessed_ItGoesToAnotherServer(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b, stopping := startBalancer(t, "127.0.0.1:0"), newReplica("stopping").withReflection()
	go func() { _ = stopping.Serve(stoppingListener{listener}) }()
	t.Cleanup(stopping.Stop)
	p := b.attach(t, "grpc://"+listener.Addr().String())
	answer := b.beginUnary(t, lastRequest)
	p.awaitLog(t, "level=WARN", 1)
	b.attach(t, newReplica("other").withReflection().start(t).url)
	if got := testkit.Receive(t, "the answer", answer); got != "other" {
		t.Errorf("the call gets %q", got)
	}
}
