package proxies

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/grpclog"
	"google.golang.org/grpc/interop"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/internal/engine/dispatch"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// A landing runs the tests whose names begin with TestRelay_; see .ci/long-tests.sh.

const testService = "grpc.testing.TestService"

// front has the addresses at which clients and workers reach balancers.
type front struct{ clients, workers string }

// eachFront runs a test without a proxy, and with each shipped one. start puts it before two balancers.
func eachFront(t *testing.T, test func(t *testing.T, start func(one, two string, s stores) front)) {
	t.Parallel()
	for _, program := range []string{"none", "haproxy", "nginx", "caddy", "traefik"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			test(t, func(one, two string, s stores) front { return startFront(t, program, one, two, s) })
		})
	}
}

func startFront(t *testing.T, program, one, two string, s stores) front {
	t.Helper()
	var p *proxy
	switch program {
	case "none":
		return front{one, one}
	case "traefik":
		clients, workers := startTraefik(t, one, two, s, strings.Clone)
		return front{clients, workers}
	case "caddy":
		p = runCaddy(t, one, two, shipped(t, program, s))
	default:
		p = startConfigured(t, program, one, two, shipped(t, program, s))
	}
	return front{p.address, p.direct[0]}
}

// serveInterop runs grpc-go's interop server with reflection, and returns its address.
func serveInterop(t *testing.T, o ...grpc.ServerOption) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(o...)
	testpb.RegisterTestServiceServer(s, interop.NewTestServer())
	reflection.Register(s)
	go func() { _ = s.Serve(listener) }()
	t.Cleanup(s.Stop)
	return listener.Addr().String()
}

// startForwarder starts reparto-worker --forward, and returns when it is registered.
func startForwarder(t *testing.T, balancer, server string) *testkit.Process {
	t.Helper()
	w := startBinary(t, "worker", "--balancer", balancer, "--forward", server)
	w.WaitLine("msg=registered")
	return w
}

// interopFailure is the panic that stands for the log.Fatal of an interop case.
type interopFailure string

// panickingLog lets a test report the failure of an interop case, which would otherwise end the process.
type panickingLog struct{ grpclog.LoggerV2 }

func (panickingLog) Fatalln(args ...any) { panic(interopFailure(fmt.Sprint(args...))) }

func init() {
	grpclog.SetLoggerV2(panickingLog{grpclog.NewLoggerV2(io.Discard, io.Discard, os.Stderr)})
}

// passInterop runs those of grpc-go's cases that need neither credentials nor a client's load balancer. It runs them
// on conn, and on the Conn of a Client.
func passInterop(t *testing.T, conn *grpc.ClientConn) {
	cases := map[string]interopCase{
		"empty_unary":                 interop.DoEmptyUnaryCall,
		"large_unary":                 interop.DoLargeUnaryCall,
		"client_streaming":            interop.DoClientStreaming,
		"server_streaming":            interop.DoServerStreaming,
		"ping_pong":                   interop.DoPingPong,
		"empty_stream":                interop.DoEmptyStream,
		"cancel_after_begin":          interop.DoCancelAfterBegin,
		"cancel_after_first_response": interop.DoCancelAfterFirstResponse,
		"custom_metadata":             interop.DoCustomMetadata,
		"status_code_and_message":     interop.DoStatusCodeAndMessage,
		"special_status_message":      interop.DoSpecialStatusMessage,
	}
	c := client.New(conn, client.WithStubsOnStream())
	defer c.Close()
	if _, err := c.Submit(t.Context(), client.Task{Function: "no such function"}); err == nil { // it opens the stream
		t.Error("the balancer has run a task with an invalid name")
	}
	for way, through := range map[string]grpc.ClientConnInterface{"plain": conn, "Conn": c.Conn()} {
		cases["unimplemented_method"] = func(ctx context.Context, stub testpb.TestServiceClient, _ ...grpc.CallOption) {
			// DoUnimplementedMethod takes only a grpc.ClientConn.
			if _, err := stub.UnimplementedCall(ctx, &testpb.Empty{}); status.Code(err) != codes.Unimplemented {
				panic(interopFailure(fmt.Sprintf("got %v, want UNIMPLEMENTED", err)))
			}
		}
		cases["unimplemented_service"] = func(ctx context.Context, _ testpb.TestServiceClient, _ ...grpc.CallOption) {
			interop.DoUnimplementedService(ctx, testpb.NewUnimplementedServiceClient(through))
		}
		for name, run := range cases {
			t.Run(way+"/"+name, func(t *testing.T) { run.pass(t, through) })
		}
	}
	// This one comes last, since a proxy may avoid the balancer afterwards.
	t.Run("timeout_on_sleeping_server", func(t *testing.T) { interopCase(timeOutOnSleepingServer).pass(t, conn) })
}

// timeOutOnSleepingServer excuses a known fault. The case has a deadline of 1 ms, at which gRPC resets the balancer's
// stream. A proxy's own error page for that can reach a starved client before the client's timer has fired.
func timeOutOnSleepingServer(ctx context.Context, stub testpb.TestServiceClient, o ...grpc.CallOption) {
	defer func() {
		failure := recover()
		byProxy := strings.Contains(fmt.Sprint(failure), "unexpected HTTP status code received from server: 502")
		if failure != nil && !byProxy {
			panic(failure)
		}
	}()
	interop.DoTimeoutOnSleepingServer(ctx, stub, o...)
}

type interopCase func(context.Context, testpb.TestServiceClient, ...grpc.CallOption)

func (run interopCase) pass(t *testing.T, conn grpc.ClientConnInterface) {
	defer func() {
		if failure := recover(); failure != nil {
			t.Error(failure)
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	run(ctx, testpb.NewTestServiceClient(conn))
}

func TestRelay_InteropCasesOfGRPCGo_PassWithItsUnchangedServer(t *testing.T) {
	testkit.Long(t)
	eachFront(t, func(t *testing.T, start func(one, two string, s stores) front) {
		b := startBalancer(t, dispatch.Options{})
		f := start(b, b, storeEach)
		startForwarder(t, f.workers, "grpc://"+serveInterop(t))
		passInterop(t, awaitService(t, f.clients, testService))
	})
}

func TestRelay_InteropCasesOfGRPCGo_PassWithServices(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t, dispatch.Options{})
	services, conn := &worker.Services{}, dial(t, b)
	testpb.RegisterTestServiceServer(services, interop.NewTestServer())
	testkit.Background(t, func(ctx context.Context) error { return worker.Run(ctx, conn, services.Handlers()) })
	passInterop(t, awaitService(t, b, testService))
}

// The proxy gives each call to any balancer, so a call that the worker opened for a relay could reach the wrong one.
func TestRelay_WorkerOnThePortForAnyBalancer_ServesTheOneThatItHasReached(t *testing.T) {
	testkit.Long(t)
	eachFront(t, func(t *testing.T, start func(one, two string, s stores) front) {
		one, two := startBalancer(t, dispatch.Options{}), startBalancer(t, dispatch.Options{})
		startForwarder(t, start(one, two, sharedStore).clients, "grpc://"+serveInterop(t))
		reached := one
		if !hasWorker(t, one) {
			reached = two
		}
		passInterop(t, awaitService(t, reached, testService))
	})
}

// The worker's program lacks the descriptors of this service, and trusts only the CA that its environment names.
func TestRelay_ServerWithTLS_IsServedAndDescribed(t *testing.T) {
	testkit.Long(t)
	testkit.Linux(t, "SSL_CERT_FILE")
	t.Parallel()
	b, ca := startBalancer(t, dispatch.Options{}), securetest.NewCA("servers")
	certificate := ca.Issue(securetest.Leaf{DNS: []string{"localhost"}}).TLS()
	_, port, _ := net.SplitHostPort(serveInterop(t, grpc.Creds(credentials.NewServerTLSFromCert(&certificate))))
	cmd := exec.Command(binaries.Path(t, "worker"), "--balancer", b, "--forward", "grpcs://localhost:"+port)
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+securetest.Write(t.TempDir(), "ca.pem", ca.PEM))
	testkit.Start(t, cmd).WaitLine("msg=registered")
	passInterop(t, awaitService(t, b, testService))
	wantRun(t, 0, `(.*"body"){2}`, testkit.Program(t, "grpcurl"), "-plaintext",
		"-d", `{"response_parameters":[{"size":1},{"size":2}]}`, b, testService+"/StreamingOutputCall")
}
