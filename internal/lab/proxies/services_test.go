package proxies

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	health "google.golang.org/grpc/health/grpc_health_v1"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"reparto/internal/engine/dispatch"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// grpcGo returns the path of one of the programs that .ci/grpc-go builds.
func grpcGo(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath("grpc-go-" + name)
	if err != nil {
		testkit.Missing(t, "grpc-go", err)
	}
	return path
}

// wantRun runs a client, and checks its exit code and output. It runs the client again if that
// misses its own deadline, which can be as short as a second.
func wantRun(t *testing.T, code int, pattern, program string, args ...string) {
	t.Helper()
	var p *testkit.Process
	testkit.Eventually(t, program+" meets its deadline", func() bool {
		p = testkit.Start(t, exec.Command(program, args...))
		return p.Exit() == 0 || !strings.Contains(p.Output(), "DeadlineExceeded")
	})
	if p.Exit() != code || !regexp.MustCompile("(?s)"+pattern).MatchString(p.Output()) {
		t.Errorf("%s %q: exit code %d, want %d and %q:\n%s", program, args, p.Exit(), code, pattern, p.Output())
	}
}

// TestProxy_ServersOfGRPCGoAsWorkers_AnswerTheirClients: both sides connect through the proxy.
func TestProxy_ServersOfGRPCGoAsWorkers_AnswerTheirClients(t *testing.T) {
	testkit.BeforeRelease(t)
	each(t, func(t *testing.T, program string) {
		interop := grpcGo(t, "interop-client")
		b := startBalancer(t, dispatch.Options{})
		p := startProxy(t, program, b, b)
		for _, name := range []string{"helloworld", "route-guide", "interop"} {
			cmd := exec.Command(grpcGo(t, name+"-server"), "-port", "0")
			cmd.Env = append(os.Environ(), "BALANCER="+p.direct[0])
			testkit.Start(t, cmd).WaitLine("registered")
		}
		wantRun(t, 0, "Greeting: Hello Ana", grpcGo(t, "helloworld-client"), "-addr", p.address, "-name", "Ana")
		wantRun(t, 0, "Berkshire Valley.*Route summary.*Got message Sixth message", grpcGo(t, "route-guide-client"), "-addr", p.address)

		host, port, _ := net.SplitHostPort(p.address)
		args := func(name string) []string {
			return []string{"-server_host", host, "-server_port", port, "-test_case", name,
				"-soak_iterations=3", "-soak_per_iteration_max_acceptable_latency_ms=60000", "-soak_overall_timeout_seconds=60"}
		}
		for _, name := range []string{"empty_unary", "large_unary", "special_status_message", "unimplemented_method", "unimplemented_service", "rpc_soak", "channel_soak", "custom_metadata", "status_code_and_message"} {
			wantRun(t, 0, "", interop, args(name)...)
		}

		grpcurl := testkit.Program(t, "grpcurl")
		wantRun(t, 0, "Hello Ana", grpcurl, "-plaintext", "-d", `{"name":"Ana"}`, p.address, "helloworld.Greeter/SayHello")
		wantRun(t, 0, "UnaryCall.*SayHello.*Submit.*GetFeature", grpcurl, "-plaintext", p.address, "describe")
	})
}

func TestProxy_ServicerOfGrpcioAsWorker_AnswersItsClient(t *testing.T) {
	testkit.Long(t)
	const python, sdk, example = "/usr/bin/python3", "../../../sdk/python", "../../../sdk/python/examples/services/"
	plugin, err := exec.LookPath("grpc_python_plugin")
	if err = errors.Join(err, exec.Command(python, "-c", "import grpc, google.protobuf").Run()); err != nil {
		testkit.Missing(t, "grpcio", err)
	}
	generated := t.TempDir()
	wantRun(t, 0, "", testkit.Program(t, "protoc"), "--plugin=protoc-gen-grpc="+plugin, "--python_out="+generated, "--grpc_out="+generated, "-I"+example, "greeter.proto")
	each(t, func(t *testing.T, program string) {
		b := startBalancer(t, dispatch.Options{})
		p := startProxy(t, program, b, b)
		path := "PYTHONPATH=" + sdk + ":" + generated
		testkit.Start(t, exec.Command("env", path, python, "-B", example+"server.py", p.direct[0]))
		awaitService(t, b, "example.Greeter")
		wantRun(t, 0, "Hello, Ana", "env", path, python, "-B", example+"client.py", p.address)
	})
}

// awaitService waits until a worker offers the service, and returns a connection for its calls.
func awaitService(t *testing.T, address, service string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	testkit.Eventually(t, service+" is served", func() bool {
		resp, _ := health.NewHealthClient(conn).Check(t.Context(), &health.HealthCheckRequest{Service: service})
		return resp.GetStatus() == health.HealthCheckResponse_SERVING
	})
	return conn
}

// mirror is a service that returns the metadata of a call in its trailers.
type mirror struct {
	testpb.UnimplementedTestServiceServer
}

func (mirror) EmptyCall(ctx context.Context, in *testpb.Empty) (*testpb.Empty, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	return in, grpc.SetTrailer(ctx, md)
}

func TestProxy_MetadataOfAService_PassesUpToItsLimit(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		b := startBalancerWith(t, server.Options{HTTP: server.HTTP{Address: "127.0.0.1:0"}})
		p := startProxy(t, program, b, b)
		services, direct := &worker.Services{}, awaitService(t, b, "")
		testpb.RegisterTestServiceServer(services, mirror{})
		var working sync.WaitGroup
		working.Go(func() { _ = worker.Run(t.Context(), direct, services.Handlers(), worker.Options{}) })
		t.Cleanup(working.Wait)
		stub := testpb.NewTestServiceClient(awaitService(t, p.address, "grpc.testing.TestService"))

		for name, value := range map[string]string{"tenant_id": "a", "app.version": "1", "large": strings.Repeat("~", 16_000)} {
			var got metadata.MD
			_, err := stub.EmptyCall(metadata.AppendToOutgoingContext(t.Context(), name, value), &testpb.Empty{}, grpc.Trailer(&got))
			if err != nil || !slices.Equal(got[name], []string{value}) {
				t.Errorf("%s by gRPC: got %.20q, %v", name, got[name], err)
			}
			req, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+p.web+testpb.TestService_EmptyCall_FullMethodName, nil)
			req.Header, req.Close = http.Header{"Content-Type": {"application/proto"}, name: {value}}, true
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := resp.Header.Get("Trailer-" + name); got != value {
				t.Errorf("%s by HTTP: got %.20q, %s", name, got, resp.Status)
			}
		}
	})
}
