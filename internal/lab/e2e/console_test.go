package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"reparto/internal/api/auth"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// consolePage returns the status and the HTML of a page, for the bearer of a token.
func (b *balancer) consolePage(path, token string) (code int, page string) {
	b.t.Helper()
	address := "http://" + b.WaitLine(`listening for HTTP.*address=(\S+)`)[1] + "/console/" + path
	req, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, address, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	if req.Close = true; token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// consoleShows waits until a page has each text.
func (b *balancer) consoleShows(path string, texts ...string) (page string) {
	b.t.Helper()
	for _, text := range texts {
		testkit.Eventually(b.t, "/console/"+path+" shows "+text, func() bool {
			_, page = b.consolePage(path, "")
			return strings.Contains(page, text)
		})
	}
	return page
}

// failing are the flags of a worker whose function "fail" sends output and fails.
var failing = []string{"--exec", "fail=echo some-data; echo '<b>line 7' >&2; exit 1", "--exec-log", "--exec-emit"}

func TestConsole_TroubleAtOneBalancer_IsShownAtTheOther(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	database := servers.SharedPostgres(t).Database(t)
	a, b := startRemote(t, database, "a", "--http", "127.0.0.1:0"), startNode(t, database, "b", "--http", "127.0.0.1:0")
	b.consoleShows("", "Balancers a, b together", "No problems found.")
	for range 3 {
		startWorker(t, a.balancer, "dies").Kill()
		testkit.Eventually(t, "the worker is lost", func() bool { return a.worker("dies") == nil })
	}
	startWorker(t, a.balancer, "w", failing...)
	startWorker(t, a.balancer, "adds")
	a.client("enqueue", "--id", "t", "fail", "x")
	run(t, "client", "submit", "--balancer", a.grpc, "sum", "x") // fails, and only a's counters know it
	b.consoleShows("?range=1h", "fail: 1 failed task in the last hour", "calls among them: 1", "dies from 127.0.0.1 keeps dying")
	b.consoleShows("function?name=sum", "Recent errors of calls", "invalid literal for int()", "at a")
	b.consoleShows("tasks/t", "Stack of attempt 1", `"log">&lt;b&gt;line 7<`, `"output">some-data`)

	a.database.Set(servers.Cut)
	if page := a.consoleShows("", "Failed tasks could not be checked", "a has lost the store"); strings.Contains(page, "No problems") {
		t.Error(page)
	}
	a.database.Set(servers.None)
}

func TestConsole_OutputAndStacks_NeedTheRightToPayloads(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	ops, opsHash := auth.NewToken()
	watcher, watcherHash := auth.NewToken()
	dir := t.TempDir()
	principals := fmt.Sprintf("principals: [{name: ops, tokens: [%s], administer: true, submit: ['*'], work: ['*']}, {name: watcher, tokens: [%s], observe: true}]", opsHash, watcherHash)
	for name, content := range map[string]string{"auth.yaml": principals, "token": ops} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b := startBalancerOf(t, "balancer", testkit.FreePort(t), "--store", "memory:", "--http", "127.0.0.1:0", "--auth", filepath.Join(dir, "auth.yaml"))
	as := []string{"--balancer", b.grpc, "--token-file", filepath.Join(dir, "token")}
	start(t, "worker", append(as, "--exec", "fail=echo some-data; echo secret >&2; exit 1", "--exec-log", "--exec-emit")...)
	if out, code := run(t, "client", slices.Concat([]string{"enqueue", "--wait", "--id", "t"}, as, []string{"fail", "x"})...); code != cli.Failed {
		t.Fatalf("exit code %d: %s", code, out)
	}
	for path, text := range map[string]string{"tasks/t": `"log">secret`, "tasks/t/log": "secret\n", "tasks/t/output": "some-data\n"} {
		if code, page := b.consolePage(path, ops); code != http.StatusOK || !strings.Contains(page, text) {
			t.Errorf("%s of an administrator: %d %s", path, code, page)
		}
		code, page := b.consolePage(path, watcher)
		if (code == http.StatusOK) != (path == "tasks/t") || strings.Contains(page, "some-data") || strings.Contains(page, `"log">`) || strings.Contains(page, "Stack of") {
			t.Errorf("%s of an observer: %d %s", path, code, page)
		}
	}
}
