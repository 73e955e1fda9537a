package llama

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// python starts a program of testdata, or a module, in the environment of .ci/llama.
func python(t *testing.T, args ...string) *testkit.Process {
	t.Helper()
	program := os.Getenv("REPARTO_TEST_SERVERS_PYTHON")
	if program == "" {
		testkit.Missing(t, "fastapi", errors.New("REPARTO_TEST_SERVERS_PYTHON is not set: run .ci/llama"))
	}
	cmd := exec.Command(program, append([]string{"-B"}, args...)...)
	cmd.Dir = "testdata"
	return testkit.Start(t, cmd)
}

// forward starts a balancer, and a worker for the server at a URL. It returns the server's URL at the balancer.
func forward(t *testing.T, url string, flags ...string) string {
	t.Helper()
	balancer, grpc := testkit.StartBalancer(t, binaries.Path(t, "balancer"))
	flags = append(flags, "--balancer", grpc, "--slots", "4", "--forward", "app="+url)
	testkit.Start(t, exec.Command(binaries.Path(t, "worker"), flags...)).WaitLine("registered")
	return "http://" + balancer.WaitLine(`listening for HTTP.*address=(\S+)`)[1] + "/http/app"
}

// printed returns what a client prints for a URL.
func printed(t *testing.T, client, url string) string {
	t.Helper()
	p := python(t, client, url)
	if code := p.Exit(); code != 0 {
		t.Fatalf("%s has ended with %d for %s", client, code, url)
	}
	return p.Stdout()
}

// wantEqual compares the output through the balancer with the direct one, which must have these parts.
func wantEqual(t *testing.T, got, direct string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(direct, part) {
			t.Errorf("the direct answers lack %q", part)
		}
	}
	if got != direct || t.Failed() {
		t.Errorf("through the balancer:\n%s\ndirectly:\n%s", got, direct)
	}
}

var shopAnswers = []string{"201 BASE/items/", "BASE/list?page=3", "www-authenticate", "data: 2", "422 "}

func TestFastAPI_AsItIs_OnlyAnAddressInABodyDiffers(t *testing.T) {
	address := testkit.FreePort(t)
	host, port, _ := net.SplitHostPort(address)
	python(t, "-m", "uvicorn", "shop:shop", "--host", host, "--port", port)
	own := "http://" + address
	got := printed(t, "shop_client.py", forward(t, own))
	inBody := `"url":"` + own
	if !strings.Contains(got, inBody) {
		t.Error("the body has been rewritten")
	}
	wantEqual(t, strings.Replace(got, inBody, `"url":"BASE`, 1), printed(t, "shop_client.py", own), shopAnswers...)
}

func TestFastAPI_ReadsItsPublicAddressUnderGunicorn_AnswersAreEqual(t *testing.T) {
	address, socket := testkit.FreePort(t), t.TempDir()+"/s"
	python(t, "-m", "gunicorn", "shop:public_shop", "--worker-class", "uvicorn.workers.UvicornWorker",
		"--bind", address, "--bind", "unix:"+socket, "--no-control-socket")
	got := printed(t, "shop_client.py", forward(t, "unix:"+socket, "--forward-keep-alive", "--forward-health", "/list"))
	wantEqual(t, got, printed(t, "shop_client.py", "http://"+address), shopAnswers...)
}

func TestMCP_ClientAndServerOfTheSDK_AnswersAreEqual(t *testing.T) {
	address := testkit.FreePort(t)
	_, port, _ := net.SplitHostPort(address)
	server := python(t, "tools.py", port)
	got := printed(t, "tools_client.py", forward(t, "http://"+address+"/mcp"))
	wantEqual(t, got, printed(t, "tools_client.py", "http://"+address+"/mcp"), "has a session: True", "'result': 3", "blue")
	server.WaitLines(2, "DELETE /mcp")
	if n := server.Count("Created new"); n != 2 {
		t.Errorf("two clients and the worker's probes have opened %d sessions", n)
	}
}
