package browser

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"reparto/internal/test/testkit"
)

// nasty is text that tries to be more than text: markup, escapes of terminals, and marks
// that turn the direction of what follows.
const nasty = "<script>document.title='owned'</script><img src=x onerror=alert(1)>\x1b[31mred\u202egnp.exe"

// fill creates tasks in each state.
func (b *balancer) fill() {
	b.t.Helper()
	b.client("enqueue", "--id", "done-1", "--metadata", "shop=7", "sum", "1,2,3")
	b.client("enqueue", "--id", "json-1", "echo", `{"order":7,"items":["a","b"]}`)
	b.client("enqueue", "--id", "nasty-1", "--metadata", "note="+nasty, "echo", nasty)
	_ = b.command("enqueue", "--wait", "sum", nasty, "x", "y").Run() // they fail
	b.client("enqueue", "--id", "runs-1", "sleep", "10m")
	b.client("enqueue", "--id", "later-1", "--delay", "1h", "sum", "1")
	b.client("enqueue", "--id", "waits-1", "images.scale", "holiday.jpg")
	b.client("schedule", "put", "nightly", "--cron", "30 2 * * *", "--zone", "America/New_York", "--start", "2090-01-01", "--function", "echo")
	b.client("wait", strings.TrimSpace(b.client("schedule", "trigger", "nightly")))
	b.client("wait", "done-1", "json-1", "nasty-1")
	b.failJoin()
	b.failInvoices(2, nasty)
	b.report()(nasty)
	b.order("order-1042")
	_ = b.command("enqueue", "--wait", "--id", "seat-1", "seat.book", "card").Run() // it fails
	b.startPool(nasty)
	b.callPool()
}

// failJoin creates a graph whose last task, "invoice", is cancelled because one of three pages fails.
func (b *balancer) failJoin() {
	b.t.Helper()
	b.client("enqueue", "--id", "page", "sum", "1,2", "3,x", "5,6")
	b.client("enqueue", "--id", "total", "--after", "page-1,page-2,page-3", "sum")
	b.client("enqueue", "--id", "invoice", "--after", "total", "--pipe", "echo")
	_ = b.command("wait", "page-1", "page-3", "invoice").Run() // it fails
}

// pages are all pages, each as people meet it.
var pages = []string{
	"", "functions", "function?name=sum", "limits?name=sleep", "workers", "worker?id=worker-1", "tasks", "tasks?state=FAILED&owner=nobody", "tasks/done-1", "tasks/nasty-1", "tasks/runs-1",
	"bulk?do=retry&state=FAILED", "failures", "try?task=done-1", "moving", "cluster", "settings", "tasks/missing", "signin",
	"schedules", "schedule?id=nightly", "tasks/invoice", "tasks/invoice-1", "tasks/report", "tasks/order-1042", "approvals",
	"find?q=sum", "retry?task=seat-1&from=reserve", "tasks/seat-1", "function?name=ocr", "worker?id=ocr-4",
	"drain?id=worker-1",
}

// TestPages_EachLanguageAndColourScheme_AreAccessible checks each page against the rules of
// WCAG 2.2 AA, and that its own policy allows all that it does.
func TestPages_EachLanguageAndColourScheme_AreAccessible(t *testing.T) {
	axe, err := os.ReadFile("testdata/node_modules/axe-core/axe.min.js")
	if err != nil {
		testkit.Missing(t, "axe-core", fmt.Errorf("run npm ci in internal/lab/browser/testdata: %w", err))
	}
	b := startBalancer(t, "")
	b.fill()
	w := openBrowser(t, b)
	for _, language := range []struct{ name, other, then string }{{"en", "Español", "Resumen"}, {"es", "English", "Overview"}} {
		for _, scheme := range []string{"light", "dark"} {
			w.colours(scheme)
			for _, page := range pages {
				w.open(page)
				where := fmt.Sprintf("%s, %s, %s", page, language.name, scheme)
				if lang := must(w, chromedp.Evaluate[string](`document.documentElement.lang`)); lang != language.name {
					t.Fatalf("%s: the language is %s", where, lang)
				}
				if title := must(w, chromedp.Title()); !strings.HasSuffix(title, "Reparto") {
					t.Errorf("%s: the title is %q", where, title)
				}
				if found := must(w, chromedp.Evaluate[[]string](`window.violations`)); len(found) > 0 {
					t.Errorf("%s: the page violates its policy: %q", where, found)
				}
				must(w, chromedp.Evaluate[chromedp.Void](string(axe)+";undefined"))
				found := must(w, chromedp.Evaluate[[]string](`axe.run({runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]})
					.then(r => r.violations.map(v => v.id + ": " + v.nodes.map(n => n.html + " " + n.failureSummary).join("\n")))`, chromedp.EvalAwaitPromise))
				for _, barrier := range found {
					t.Errorf("%s: %.800s", where, barrier)
				}
			}
		}
		w.open("")
		w.press(language.other)
		w.wants(language.then)
	}
}

// colours sets the colour scheme that the user prefers.
func (w *tab) colours(scheme string) {
	w.t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if _, err := chromedp.Call(w.ctx, emulation.SetEmulatedMedia, media); err != nil {
		w.t.Fatal(err)
	}
}
