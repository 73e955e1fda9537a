package browser

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"reparto/internal/test/testkit"
)

// generate writes the JavaScript of the contract to testdata/gen.
var generate = sync.OnceValues(func() ([]byte, error) {
	if err := os.MkdirAll("testdata/gen", 0o755); err != nil {
		return nil, err
	}
	files, err := filepath.Glob("../../../proto/reparto/v1/*.proto")
	if err != nil {
		return nil, err
	}
	options := []string{"-I../../../proto", "--plugin=testdata/node_modules/.bin/protoc-gen-es", "--es_out=target=js:testdata/gen"}
	return exec.Command("protoc", append(options, files...)...).CombinedOutput()
})

// startApp serves a page with a script, and starts a balancer that allows the page's origin.
// The balancer's address replaces localhost:8080 in the script.
func startApp(t *testing.T, script string) (b *balancer, origin string) {
	t.Helper()
	if out, err := generate(); err != nil {
		testkit.Missing(t, "protoc", fmt.Errorf("install it, and run npm ci in internal/lab/browser/testdata: %w\n%s", err, out))
	}
	pages := http.NewServeMux()
	site := httptest.NewServer(pages)
	t.Cleanup(site.Close)
	b = startBalancer(t, "", "--http-origin", site.URL, "--blobs", "file:"+t.TempDir())
	esbuild := exec.Command("node_modules/.bin/esbuild", "--bundle", "--format=esm")
	esbuild.Dir, esbuild.Stderr = "testdata", t.Output()
	esbuild.Stdin = strings.NewReader(strings.ReplaceAll(script, "localhost:8080", b.http))
	bundle, err := esbuild.Output()
	if err != nil {
		t.Fatalf("esbuild: %v", err)
	}
	pages.HandleFunc("/bundle.js", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/javascript")
		w.Write(bundle)
	})
	pages.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `<!doctype html><pre></pre><script type="module" src="bundle.js"></script>`)
	})
	return b, site.URL
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestConnectWeb_AnotherOrigin_WorksInEachEncoding(t *testing.T) {
	b, origin := startApp(t, readFile(t, "testdata/calls.js"))
	w := openBrowser(t, b)
	check := func(name, want string) {
		t.Helper()
		for _, encoding := range []string{"json", "binary", "grpcweb"} {
			if got := must(w, chromedp.Evaluate[string](fmt.Sprintf("call(%q, %q)", encoding, name), chromedp.EvalAwaitPromise)); got != want {
				t.Errorf("%s by %s: got %q, want %q", name, encoding, got, want)
			}
		}
	}
	must(w, chromedp.Navigate(origin))
	check("result", "6")
	check("failure", "INVALID_PAYLOAD")
	check("details", "Unavailable NO_WORKER")
	check("deadline", "DeadlineExceeded")
	check("abort", "Canceled")
	check("run", "9 existed=false, 9 existed=true")
	check("watch", "QUEUED CANCELLED")
	check("upload", "300000 bytes")

	must(w, chromedp.Navigate(strings.Replace(origin, "127.0.0.1", "localhost", 1))) // not the allowed origin
	check("result", "ConnectError: [unknown] Failed to fetch")
}

// countFailures makes a script count its requests that fail for the network.
const countFailures = `
	window.failures = 0;
	const realFetch = window.fetch;
	window.fetch = (...request) => realFetch(...request).catch((e) => { window.failures++; throw e; });`

// TestConnectWeb_OfflineDuringRunTask_TaskRunsOnce runs the script of docs/guides/http.md. Its
// stored task gets a function that the test controls, and ends while the browser is offline.
func TestConnectWeb_OfflineDuringRunTask_TaskRunsOnce(t *testing.T) {
	guide := readFile(t, "../../../docs/guides/http.md")
	script := regexp.MustCompile("(?s)```js\n( *import [^\n]*@connectrpc.*?)```").FindStringSubmatch(guide)[1]
	// Chromium's emulation refuses only new requests. A proxy breaks the one that waits.
	proxy := httptest.NewUnstartedServer(nil)
	t.Cleanup(proxy.Close)
	script = strings.NewReplacer("localhost:8080", proxy.Listener.Addr().String(), `taskId, function: "sum"`, `taskId, function: "held"`).Replace(script)
	b, origin := startApp(t, countFailures+script)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.http})
	forward.ErrorLog = log.New(io.Discard, "", 0)
	proxy.Config.Handler = forward
	proxy.Start()
	runs := filepath.Join(t.TempDir(), "runs")
	b.start("worker", "--balancer", b.grpc, "--drain-timeout", "1s",
		"--exec", fmt.Sprintf("held=echo ran >>%[1]s; until [ -e %[1]s.end ]; do sleep 0.05; done; cat", runs))
	w := openBrowser(t, b)
	must(w, chromedp.Navigate(origin))
	b.eventually("the task runs", func() bool { _, err := os.Stat(runs); return err == nil })

	w.setOffline(true)
	b.eventually("the call and its repetition have failed", func() bool {
		proxy.CloseClientConnections()
		return must(w, chromedp.Evaluate[bool](`failures >= 2`))
	})
	if err := os.WriteFile(runs+".end", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.client("wait", must(w, chromedp.Evaluate[string](`localStorage.task`)))
	w.setOffline(false)

	b.eventually("the script has ended", func() bool { return must(w, chromedp.Evaluate[bool](`!localStorage.task`)) })
	if got := strings.TrimSpace(w.text()); got != "6\n4,5" {
		t.Errorf("the page shows %q; want each outcome once", got)
	}
	if got := readFile(t, runs); got != "ran\n" {
		t.Errorf("the worker has logged %q; want one run", got)
	}
}

// setOffline disconnects the page from the network, or connects it.
func (w *tab) setOffline(offline bool) {
	w.t.Helper()
	rules := network.EmulateNetworkConditionsByRuleParams{MatchedNetworkConditions: []*network.Conditions{
		{Offline: offline, DownloadThroughput: -1, UploadThroughput: -1},
	}}
	if _, err := chromedp.Call(w.ctx, network.EmulateNetworkConditionsByRule, rules); err != nil {
		w.t.Fatal(err)
	}
}
