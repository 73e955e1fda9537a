package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"
)

// reason returns the ErrorInfo reason of an error.
func reason(err error) string {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == "reparto" {
			return info.GetReason()
		}
	}
	return ""
}

func TestDemo_Once_RunsSampleTasks(t *testing.T) {
	t.Parallel()
	out, code := run(t, "demo", "--once")
	complete := strings.Contains(out, "15") && strings.Contains(out, "ship by worker-5")
	if code != 0 || !complete || strings.Contains(out, "WRONG") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestDemo_RunsUntilInterrupted(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := start(t, "demo")
	p.WaitLine(`Ctrl-C`)
	browser := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := browser.Get(p.WaitLine(`http://\S+/console/`)[0] + "tasks")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if page, err := io.ReadAll(resp.Body); err != nil || !bytes.Contains(page, []byte(">echo<")) {
		t.Errorf("the console does not list the samples: %v\n%s", err, page)
	}
	p.Signal(syscall.SIGINT)
	if code := p.Exit(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestClientSubmit_PrintsResults(t *testing.T) {
	testkit.Unix(t, "rev")
	t.Parallel()
	b := startBalancer(t)
	startWorker(t, b, "w1")
	startWorker(t, b, "w2", "--exec", "rev=rev")
	for _, c := range []struct {
		args []string
		out  string
		code int
	}{
		{[]string{"sum", "1,2,3,4,5"}, "15\n", 0},
		{[]string{"sum", "1,2", "3,4", "5,6"}, "3\n7\n11\n", 0},
		{[]string{"sum", "-1,-2"}, "-3\n", 0},
		{[]string{"rev", "abc\n"}, "cba\n", 0},
		{[]string{"--fail-fast", "nobody", "1"}, "", 1},
		{[]string{"bad name", "1"}, "", 1},
	} {
		out, code := run(t, "client", append([]string{"submit", "--balancer", b.grpc}, c.args...)...)
		if code != c.code || (c.out != "" && out != c.out) {
			t.Errorf("submit %q: got %q, exit code %d; want %q, %d", c.args, out, code, c.out, c.code)
		}
	}
}

func TestClientSubmit_ManyLines_KeepsOrder(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t)
	for i := range 3 {
		startWorker(t, b, fmt.Sprintf("w%d", i))
	}
	n := testkit.Scale(20_000, 100_000)
	var in, want bytes.Buffer
	for i := 1; i <= n; i++ {
		fmt.Fprintln(&in, i)
		fmt.Fprintln(&want, i)
	}
	p := startIn(t, &in, "client", "submit", "--balancer", b.grpc, "sum", "-")
	if code := p.Exit(); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	if got := p.Stdout(); got != want.String() {
		t.Errorf("%d bytes came back, want %d, in order", len(got), want.Len())
	}
}

func TestCommands_Errors_HaveExitCodes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t)
	startWorker(t, b, "w")
	nobody := testkit.FreePort(t)
	for _, c := range []struct {
		name string
		args []string
		code int
	}{
		{"client", []string{"submit", "--balancer", b.grpc, "sum", "1"}, 0},
		{"client", []string{"submit", "--balancer", b.grpc, "sum", "x"}, 1},
		{"client", []string{"submit", "--no-such-flag"}, 2},
		{"client", []string{"submit"}, 2},
		{"client", []string{"submit", "--balancer", nobody, "--connect-timeout", "200ms", "sum", "1"}, 3},
		{"balancer", []string{"--no-such-flag"}, 2},
		{"balancer", []string{"--heartbeat", "soon"}, 2},
		{"balancer", []string{"--grpc", b.grpc, "--legacy-clients", "", "--legacy-workers", ""}, 3},
		{"balancer", []string{"--grpc", "127.0.0.1:0", "--legacy-clients", b.clients}, 3},
		{"worker", []string{"--exec", "no-equals-sign"}, 2},
		{"worker", []string{"--slots", "-1"}, 2},
	} {
		p := start(t, c.name, c.args...)
		if code := p.Exit(); code != c.code {
			t.Errorf("%s %q: exit code %d, want %d", c.name, c.args, code, c.code)
		}
		if n := strings.Count(p.Output(), "\n"); c.code >= 2 && n > 1 {
			t.Errorf("%s %q: an error should be one clear line (and a hint), not %d:\n%s", c.name, c.args, n+1, p.Output())
		}
	}
}

func TestGRPCurl_Reflection_MakesCalls(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	grpcurl := testkit.Program(t, "grpcurl")
	b := startBalancer(t)
	startWorker(t, b, "w")
	out, err := exec.Command(grpcurl, "-plaintext", "-d", `{"function":"sum","text":"1,2,3,4,5"}`,
		b.grpc, "reparto.v1.TaskService/Submit").CombinedOutput()
	if err != nil || !strings.Contains(string(out), `"text": "15"`) {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestNetcat_TextProtocol_GetsResult(t *testing.T) {
	t.Parallel()
	nc := testkit.Program(t, "nc")
	b := startBalancer(t)
	startWorker(t, b, "w")
	host, port, err := net.SplitHostPort(b.clients)
	if err != nil {
		t.Fatal(err)
	}
	forms := [][]string{{host, port}}
	if runtime.GOOS == "linux" { // on macOS, -N has another meaning
		forms = append(forms, []string{"-N", host, port})
	}
	for _, args := range forms {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		cmd := exec.CommandContext(ctx, nc, args...)
		cmd.Stdin = strings.NewReader("TASK|t1|1,2,3,4,5\n")
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		line, err := bufio.NewReader(out).ReadString('\n')
		if line != "RESULT|t1|15\n" {
			t.Errorf("nc %v: got %q, %v", args, line, err)
		}
		if args[0] == "-N" { // it closes its writing side; then the balancer closes the connection
			if err := cmd.Wait(); err != nil {
				t.Errorf("nc -N: %v", err)
			}
		}
		cancel() // without -N, nc continues to wait for data
		cmd.Wait()
	}
}
