package proxies

import (
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/dispatch"
	"reparto/internal/testkit"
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
		wantRun(t, 1, "Berkshire Valley.*ListFeatures failed.*Unimplemented", grpcGo(t, "route-guide-client"), "-addr", p.address)

		host, port, _ := net.SplitHostPort(p.address)
		args := func(name string) []string {
			return []string{"-server_host", host, "-server_port", port, "-test_case", name,
				"-soak_iterations=3", "-soak_per_iteration_max_acceptable_latency_ms=60000", "-soak_overall_timeout_seconds=60"}
		}
		for _, name := range []string{"empty_unary", "large_unary", "special_status_message", "unimplemented_method", "unimplemented_service", "rpc_soak", "channel_soak"} {
			wantRun(t, 0, "", interop, args(name)...)
		}
		// These check a unary call, and then open a stream, where they must fail.
		for _, name := range []string{"custom_metadata", "status_code_and_message"} {
			wantRun(t, 1, `FullDuplexCall|\.Recv\(\)|while sending`, interop, args(name)...)
		}

		grpcurl := testkit.Program(t, "grpcurl")
		wantRun(t, 0, "Hello Ana", grpcurl, "-plaintext", "-d", `{"name":"Ana"}`, p.address, "helloworld.Greeter/SayHello")
		wantRun(t, 0, "UnaryCall.*SayHello.*Submit.*GetFeature", grpcurl, "-plaintext", p.address, "describe")
	})
}
