package browser

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"reparto/internal/test/testkit"
)

var rewrite = flag.Bool("rewrite", false, "take the screenshots in docs/operate/console again")

const patience = time.Minute

// programs has the balancer, the worker, the client, the shop and the application.
var programs string

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	var err error
	if programs, err = os.MkdirTemp("", "reparto-browser"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(programs)
	for _, what := range [][]string{
		{programs, "./cmd/balancer", "./cmd/worker", "./cmd/client"},
		{filepath.Join(programs, "shop"), "internal/lab/browser/" + shopSource},
		{filepath.Join(programs, "application"), "internal/lab/browser/testdata/application/main.go"},
	} {
		build := exec.Command("go", append([]string{"build", "-ldflags=-s -w", "-o"}, what...)...)
		build.Dir = filepath.Join("..", "..", "..")
		if out, err := build.CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "build: %v\n%s", err, out)
			return 1
		}
	}
	return m.Run()
}

// balancer is a running balancer with a worker.
type balancer struct {
	t          *testing.T
	grpc, http string // addresses
	token      string // for the client
	dir        string // in which the programs run
}

// startBalancer starts a balancer and a worker, which stop when the test ends.
func startBalancer(t *testing.T, token string, options ...string) *balancer {
	t.Helper()
	b := &balancer{t: t, token: token, dir: t.TempDir()}
	log := b.start("balancer", append([]string{
		"--grpc", "127.0.0.1:0", "--http", "127.0.0.1:0", "--legacy-clients", "", "--legacy-workers", "", "--store", "memory:", "--drain-timeout", "1s",
	}, options...)...)
	b.grpc, b.http = b.address(log, "gRPC"), b.address(log, "HTTP")
	b.eventually("the balancer answers", func() bool {
		resp, err := http.Get("http://" + b.http + "/readyz")
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	b.start("worker", "--balancer", b.grpc, "--id", "worker-1", "--label", "rack=7", "--drain-timeout", "1s")
	b.eventually("the worker is registered", func() bool {
		out, err := b.command("workers").Output()
		return err == nil && strings.Contains(string(out), "worker-1")
	})
	return b
}

// address waits until the balancer has logged the port of a protocol.
func (b *balancer) address(log func() string, protocol string) string {
	b.t.Helper()
	line := regexp.MustCompile(`listening for ` + protocol + `.*127\.0\.0\.1:(\d+)\D`)
	b.eventually("the balancer listens for "+protocol, func() bool { return line.MatchString(log()) })
	return "localhost:" + line.FindStringSubmatch(log())[1]
}

// start runs a program until the test ends. log returns its output so far.
func (b *balancer) start(name string, args ...string) (log func() string) {
	b.t.Helper()
	out, err := os.Create(filepath.Join(b.t.TempDir(), "log"))
	if err != nil {
		b.t.Fatal(err)
	}
	defer out.Close()
	log = func() string {
		text, err := os.ReadFile(out.Name())
		if err != nil {
			b.t.Error(err)
		}
		return string(text)
	}
	cmd := exec.Command(filepath.Join(programs, name), args...)
	cmd.Env = append(os.Environ(), "REPARTO_TOKEN="+b.token)
	cmd.Stdout, cmd.Stderr, cmd.Dir = out, out, b.dir
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait() // it may report tasks that were cut off
		if b.t.Failed() {
			b.t.Logf("%s:\n%s", name, log())
		}
	})
	return log
}

func (b *balancer) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(b.t.Context(), filepath.Join(programs, "client"), append([]string{args[0], "--balancer", b.grpc}, args[1:]...)...)
	cmd.Env = append(os.Environ(), "REPARTO_TOKEN="+b.token)
	return cmd
}

// tokens returns a command that makes a token.
func (b *balancer) tokens() *exec.Cmd {
	return exec.Command(filepath.Join(programs, "client"), "token", "new")
}

// client runs the command line and returns its output.
func (b *balancer) client(args ...string) string {
	b.t.Helper()
	out, err := b.command(args...).CombinedOutput()
	if err != nil {
		b.t.Fatalf("client %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (b *balancer) eventually(what string, holds func() bool) {
	b.t.Helper()
	for limit := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(limit) {
			b.t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

// tab is a browser with one page.
type tab struct {
	t    *testing.T
	ctx  context.Context
	root string // address of the balancer
}

// openBrowser starts a browser that ends with the test.
func openBrowser(t *testing.T, b *balancer) *tab {
	t.Helper()
	path := testkit.Program(t, "chromium")
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.WindowSize(1200, 800),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("lang", "en-US"))
	ctx, cancel := context.WithTimeout(context.Background(), 5*patience)
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	ctx, end := chromedp.NewContext(ctx)
	t.Cleanup(func() { end(); stop(); cancel() })
	w := &tab{t, ctx, "http://" + b.http}
	must(w, chromedp.Navigate("about:blank"))
	// Violations of the page's policy are reported to it.
	if _, err := chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: `
		window.violations = [];
		document.addEventListener("securitypolicyviolation", e => violations.push(e.violatedDirective + " " + e.blockedURI + " " + e.sample));`}); err != nil {
		t.Fatal(err)
	}
	return w
}

// must runs an action and returns its result.
func must[T any](w *tab, a chromedp.Action[T]) T {
	w.t.Helper()
	v, err := chromedp.Run(w.ctx, a)
	if err != nil {
		at, _ := chromedp.Run(w.ctx, chromedp.Location())
		w.t.Fatalf("at %s: %v", at, err)
	}
	return v
}

// open loads a page of the console.
func (w *tab) open(path string) {
	w.t.Helper()
	must(w, chromedp.Navigate(w.root+"/console/"+path))
}

// text returns the text of the page as people see it.
func (w *tab) text() string {
	w.t.Helper()
	return must(w, chromedp.Evaluate[string](`document.body.innerText`))
}

// wants fails unless the page soon has all these texts. It never loads the page again.
func (w *tab) wants(texts ...string) {
	w.t.Helper()
	var text string
	for limit := time.Now().Add(patience / 2); ; time.Sleep(50 * time.Millisecond) {
		text, _ = chromedp.Run(w.ctx, chromedp.Evaluate[string](`document.readyState === "complete" ? document.body.innerText : ""`)) // fails while a page is loaded
		missing := ""
		for _, want := range texts {
			if !strings.Contains(text, want) {
				missing = want
			}
		}
		if missing == "" {
			return
		}
		if time.Now().After(limit) {
			w.t.Fatalf("the page lacks %q:\n%s", missing, text)
		}
	}
}

// settling is true while a new button ignores the pointer.
const settling = `document.getAnimations().some(a => a.animationName === "settle")`

// press clicks the button or link with this text, or else the first that begins with it.
func (w *tab) press(text string) {
	w.t.Helper()
	for limit := time.Now().Add(patience); must(w, chromedp.Evaluate[bool](settling)); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(limit) {
			w.t.Fatal("the buttons of the page go on ignoring clicks")
		}
	}
	// An update would remove a mark from the element, so its place in the page is the selector.
	must(w, chromedp.Click(chromedp.CSS(must(w, chromedp.Evaluate[string](fmt.Sprintf(
		`{
			const all = [...document.querySelectorAll("button, a, td summary")].filter(e => e.innerText), text = %q;
			const place = e => e.id ? "#" + CSS.escape(e.id) : e.parentElement ? place(e.parentElement) + ">:nth-child(" + ([...e.parentElement.children].indexOf(e) + 1) + ")" : "html";
			place(all.find(e => e.innerText.trim() === text) || all.find(e => e.innerText.trim().startsWith(text)));
		}`, text))))))
}
