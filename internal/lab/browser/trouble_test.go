package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// shopSource is the worker whose handlers fail.
const shopSource = "testdata/shop/main.go"

// failInvoices starts the shop's worker, and lets n tasks fail in it.
func (b *balancer) failInvoices(n int, payload string) {
	b.t.Helper()
	b.start("shop", b.grpc)
	args := []string{"enqueue", "--wait", "--id", "invoice", "--key", "acme", "--metadata", "region=north east", "invoice.send"}
	_ = b.command(append(args, slices.Repeat([]string{payload}, n)...)...).Run() // they fail
}

// trouble causes a problem of each kind that a single balancer can have, except with its store.
func (b *balancer) trouble() {
	b.t.Helper()
	b.failInvoices(45, "accounts.example.com")
	b.client("enqueue", "--id", "pdf-7", "pdf.render", "7")
	b.client("schedule", "put", "totals", "--every", "1s", "--function", "sum", "--payload", "1,x", "--pause-after-failures", "2")
	b.client("schedule", "put", "cleanup", "--every", "1s", "--function", "sleep", "--payload", "1h")
	b.eventually("the task runs", func() bool { return strings.Contains(b.client("get", "pdf-7"), "RUNNING") })
	b.client("cancel", "pdf-7")
	for i := range 3 {
		id := fmt.Sprint("resizer-", i+1)
		cmd := exec.CommandContext(b.t.Context(), filepath.Join(programs, "worker"), "--balancer", b.grpc, "--id", id, "--exec", "images.scale=cat")
		if err := cmd.Start(); err != nil {
			b.t.Fatal(err)
		}
		b.eventually("the worker is registered", func() bool { return strings.Contains(b.client("workers"), id) })
		_ = cmd.Process.Kill() // it runs
		_ = cmd.Wait()         // it was killed
		b.eventually("the worker is lost", func() bool { return !strings.Contains(b.client("workers"), id) })
	}
	b.client("enqueue", "images.scale", "holiday-1.jpg", "holiday-2.jpg", "holiday-3.jpg")
}

// problems are the texts of the overview after trouble.
var problems = []string{
	"invoice.send: 45 failed tasks in the last hour.",
	"No worker offers images.scale; the worker resizer-3 left last,", "ago; tasks that wait: 3, the oldest for",
	"resizer-3 from 127.0.0.1 keeps dying: lost 3 times", "shop-1: hung handlers hold 1 of 6 slots (pdf.render).",
	"totals: the last 2 runs failed; paused by failures", "skipped (an earlier run had not ended)",
}

// TestOverview_RealTrouble_LeadsToTheLineThatFailed also checks the way there, and Retry, on a phone.
func TestOverview_RealTrouble_LeadsToTheLineThatFailed(t *testing.T) {
	source, err := os.ReadFile(shopSource)
	before, _, found := strings.Cut(string(source), "// the line that fails")
	if err != nil || !found {
		t.Fatalf("%s has no such line: %v", shopSource, err)
	}
	line := fmt.Sprintf("%s:%d", filepath.Base(shopSource), strings.Count(before, "\n")+1)
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.open("")
	w.wants("No problems found.")
	b.trouble()
	b.eventually("the tasks have lacked a worker for long enough", func() bool {
		text, _ := chromedp.Run(w.ctx, chromedp.Evaluate[string](`document.body.innerText`)) // fails while a page is loaded
		return strings.Contains(text, "No worker offers")
	})
	w.wants(problems...) // the open page has updated itself
	w.open("settings")
	must(w, chromedp.Evaluate[chromedp.Void](`sessionStorage.setItem("paused", "yes")`)) // no page reloads under a click
	for _, width := range []int64{1200, 390} {
		must(w, chromedp.EmulateViewport(width, 800))
		w.open("")
		w.fits("li.severe")
		w.press("Failed in the last hour")
		w.wants("Delete")
		w.fits("tbody tr:first-child .message", "tbody tr:first-child .button")
		w.press("45")
		w.wants("Retry selected")
		w.fits("tbody .state", "tbody .message", `button[value="retry"]`)
		w.press("invoice-")
		w.wants(line, "index out of range", "No attempt followed: the handler did not ask for a retry.", "sending the invoice to accounts", "40 % looking up")
		w.fits("pre.stack", "button.main", "tbody .message")
	}
	w.press("Stack")
	w.wants("smtp: 421 try again later")
	w.press("region=north east")
	w.wants("invoice-45")
	must(w, chromedp.Click(chromedp.CSS(`input[value="invoice-45"]`)))
	w.press("Retry selected, with dependents")
	w.wants("Tasks queued again: 1.")
	for _, path := range []string{"workers", "functions", "schedules", "function?name=invoice.send"} {
		w.open(path)
		w.fits("tbody tr > *, .figures div")
	}
}

// fits fails unless each selector has elements, and all lie within the width of the window.
func (w *tab) fits(selectors ...string) {
	w.t.Helper()
	for _, selector := range selectors {
		if !must(w, chromedp.Evaluate[bool](fmt.Sprintf(`{
			const boxes = [...document.querySelectorAll(%q)].map(e => e.getBoundingClientRect());
			boxes.some(b => b.width > 0) && boxes.every(b => b.left >= 0 && b.right <= innerWidth) && document.documentElement.scrollWidth <= innerWidth;
		}`, selector))) {
			w.t.Errorf("at %s, %s is missing or beyond the edge", must(w, chromedp.Location()), selector)
		}
	}
}

// report enqueues a task "report" that sends a chapter for each call of add.
func (b *balancer) report() (add func(chapter string)) {
	b.t.Helper()
	file, err := os.Create(filepath.Join(b.dir, "chapters.txt"))
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = file.Close() }) // all was written
	b.client("enqueue", "--id", "report", "report.build", "chapters.txt")
	return func(chapter string) {
		if _, err := file.WriteString(chapter + "\n"); err != nil {
			b.t.Fatal(err)
		}
	}
}

func TestTask_Running_ShowsProgressLogAndOutputAsTheyGrow(t *testing.T) {
	b := startBalancer(t, "")
	b.start("shop", b.grpc)
	add := b.report()
	b.eventually("the task runs", func() bool { return strings.Contains(b.client("get", "report"), "RUNNING") })
	w := openBrowser(t, b)
	w.open("tasks/report")
	must(w, chromedp.Evaluate[chromedp.Void](`window.sameLoad = true; undefined`))
	if text := w.text(); strings.Contains(text, "Output") {
		t.Errorf("the page has a part without content: %s", text)
	}
	add("sales")
	w.wants("10 % chapter 1", "reading sales", "About sales.")
	add(nasty)
	shown := `<script>document.title='owned'</script><img src=x onerror=alert(1)>\x1b[31mred\u202egnp.exe`
	grown := []string{"reading sales\nreading " + shown, "About sales. About " + shown + "."}
	w.wants(append(grown, "20 % chapter 2")...)
	if !must(w, chromedp.Evaluate[bool](`window.sameLoad === true && !document.querySelector("main img, main script")`)) {
		t.Error("the page was loaded again, or has taken text for markup")
	}
	add(strings.Repeat("stock\n", 40) + "suppliers")
	w.wants("reading suppliers")
	if !must(w, chromedp.Evaluate[bool](`{
		const log = document.querySelector("pre.tail"), box = log.getBoundingClientRect(), text = log.firstChild.getBoundingClientRect();
		text.top < box.top && text.bottom <= box.bottom;
	}`)) {
		t.Error("a long log is not scrolled to its end")
	}
	add("end")
	w.wants(append(grown, "✓ succeeded", "done")...)
}
