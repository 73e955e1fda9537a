// Package grpcservices tests gRPC services as workers: ordinary gRPC clients, a whole balancer,
// and worker.Services.
package grpcservices

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// The unary methods of the service test.A. Get is idempotent.
const (
	do  = "/test.A/Do"
	get = "/test.A/Get"
)

func TestMain(m *testing.M) {
	f, err := protodesc.NewFile(fileOf("test.proto", "test"), protoregistry.GlobalFiles)
	if err == nil {
		err = protoregistry.GlobalFiles.RegisterFile(f) // as generated code does
	}
	if err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// fileOf returns a file that defines a service A.
func fileOf(path, pkg string) *descriptorpb.FileDescriptorProto {
	text := new(".google.protobuf.StringValue")
	return &descriptorpb.FileDescriptorProto{
		Name: &path, Package: &pkg, Dependency: []string{"google/protobuf/wrappers.proto"},
		Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("A"), Method: []*descriptorpb.MethodDescriptorProto{
			{Name: new("Do"), InputType: text, OutputType: text},
			{Name: new("Get"), InputType: text, OutputType: text, Options: &descriptorpb.MethodOptions{IdempotencyLevel: descriptorpb.MethodOptions_IDEMPOTENT.Enum()}},
		}}},
	}
}

type handler func(ctx context.Context, in string) (string, error)

func echo(_ context.Context, in string) (string, error) { return in, nil }

var streams = []grpc.StreamDesc{
	{StreamName: "Both", ClientStreams: true, ServerStreams: true}, {StreamName: "Down", ServerStreams: true}, {StreamName: "Up", ClientStreams: true},
}

// register registers a service in the way of generated code.
func register(r grpc.ServiceRegistrar, service string, h handler) {
	desc := &grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil)}
	run := func(ctx context.Context, req any) (any, error) {
		out, err := h(ctx, req.(*wrapperspb.StringValue).Value)
		return wrapperspb.String(out), err
	}
	for _, name := range []string{"Do", "Get"} {
		desc.Methods = append(desc.Methods, grpc.MethodDesc{MethodName: name, Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			req := &wrapperspb.StringValue{}
			if err := decode(req); err != nil {
				return nil, err
			}
			if intercept == nil {
				return run(ctx, req)
			}
			return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: "/" + service + "/" + name}, run)
		}})
	}
	r.RegisterService(desc, h)
}

// balancer runs until its test ends. Its ctx has all rights.
type balancer struct {
	testing.TB
	*server.Server
	ctx   context.Context
	conn  *grpc.ClientConn
	drain context.CancelFunc
	// shared is nil, or the connection of call in place of conn.
	shared grpc.ClientConnInterface
}

// maxPayload is the limit of the balancers that start returns.
const maxPayload = 100_000

// start starts a balancer with principals, whose names are their tokens.
func start(t testing.TB, o server.Options) *balancer {
	t.Helper()
	text := "principals:\n"
	for name, rights := range map[string]string{
		"root": `submit: ["*"], work: ["*"], administer: true`, "shop": `submit: ["/test.A/*", "/shop.*"]`, "other": `submit: [sum], work: ["/other.*"]`,
		"getter": `submit: ["/routed.A/Get"]`, "thrice": `submit: ["*"], limits: {tasks_per_second: 0.001, burst: 3}`,
	} {
		text += fmt.Sprintf("  - {name: %s, tokens: [\"sha256:%x\"], %s}\n", name, sha256.Sum256([]byte(name)), rights)
	}
	o.Auth, o.Dispatch.MaxPayload = filepath.Join(t.TempDir(), "auth.yaml"), maxPayload
	o.Dispatch.ReconnectWindow, o.RPC.Workers = -1, 1
	if err := os.WriteFile(o.Auth, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	b := startOpen(t, o)
	b.ctx = b.as("root")
	return b
}

func startOpen(t testing.TB, o server.Options) *balancer {
	t.Helper()
	o.Address, o.HTTP.Address = "127.0.0.1:0", "127.0.0.1:0"
	s, err := server.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	running, drain := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(running) }()
	t.Cleanup(func() {
		cancel()
		drain()
		<-done
	})
	return &balancer{t, s, ctx, dial(t, s.Addr().String()), drain, nil}
}

func dial(t testing.TB, address string, o ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, append(o, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func (b *balancer) as(principal string) context.Context {
	return metadata.NewOutgoingContext(b.ctx, metadata.Pairs("authorization", "Bearer "+principal))
}

func (b *balancer) with(pairs ...string) context.Context {
	return metadata.AppendToOutgoingContext(b.ctx, pairs...)
}

// serve runs a worker with the service test.A; see work.
func (b *balancer) serve(h handler) (kill func()) {
	s := &worker.Services{}
	register(s, "test.A", h)
	return b.work(s.Handlers())
}

// work runs a worker, and returns once it is registered. kill breaks its connection.
func (b *balancer) work(h worker.Handlers) (kill func()) {
	conn := dial(b, b.Addr().String(), worker.DialOptions(nil)...)
	ctx, stop := context.WithCancel(b.ctx)
	registered, done := make(chan struct{}, 100), make(chan error, 1)
	go func() {
		done <- worker.Run(ctx, conn, h, worker.Options{DrainTimeout: 1, OnRegistered: func(worker.Registration) { registered <- struct{}{} }})
	}()
	b.Cleanup(func() { <-done })
	testkit.Receive(b, "the worker is registered", registered)
	return sync.OnceFunc(func() {
		conn.Close()
		stop()
	})
}

// reply is what a client gets.
type reply struct {
	text string
	err  error
}

func (b *balancer) call(ctx context.Context, method, in string, o ...grpc.CallOption) reply {
	var out wrapperspb.StringValue
	err := cmp.Or(b.shared, grpc.ClientConnInterface(b.conn)).Invoke(ctx, method, wrapperspb.String(in), &out, o...)
	return reply{out.Value, err}
}

// begin starts a call that ends with b.ctx at the latest.
func (b *balancer) begin(ctx context.Context, method, in string, o ...grpc.CallOption) <-chan reply {
	done := make(chan reply, 1)
	go func() { done <- b.call(ctx, method, in, o...) }()
	return done
}

func (b *balancer) want(r reply, text string) {
	b.Helper()
	if r.err != nil || r.text != text {
		b.Fatalf("got %.100q, %v; want %.100q", r.text, r.err, text)
	}
}

func (b *balancer) wantError(err error, code codes.Code, reason string) {
	b.Helper()
	got := ""
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			got = info.Reason
		}
	}
	if status.Code(err) != code || got != reason {
		b.Fatalf("got %v, reason %q; want %v, reason %q", err, got, code, reason)
	}
}

// await waits until the balancer has that many workers and queued tasks.
func (b *balancer) await(workers, queued int) {
	b.Helper()
	admin := pb.NewAdminServiceClient(b.conn)
	testkit.Eventually(b, fmt.Sprintf("%d workers, %d queued", workers, queued), func() bool {
		w, err := admin.ListWorkers(b.ctx, &pb.ListWorkersRequest{})
		all, _ := admin.ListFunctions(b.ctx, &pb.ListFunctionsRequest{})
		n := 0
		for _, f := range all.GetFunctions() {
			n += int(f.GetQueued())
		}
		return err == nil && len(w.Workers) == workers && n == queued
	})
}

// withdraw leaves test.A known, but without a worker.
func (b *balancer) withdraw() {
	b.serve(echo)()
	b.await(0, 0)
}

// hang serves test.A with a handler that passes on its context, and waits for its end.
func (b *balancer) hang() (began <-chan context.Context, kill func()) {
	contexts := make(chan context.Context, 100)
	return contexts, b.serve(func(ctx context.Context, _ string) (string, error) {
		contexts <- ctx
		<-ctx.Done()
		return "", ctx.Err()
	})
}

// each runs each case with a balancer of its own.
func each(t *testing.T, cases map[string]func(*balancer)) {
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(start(t, server.Options{}))
		})
	}
}
