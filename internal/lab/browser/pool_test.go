package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// startPool starts five workers of the function ocr. ocr-3 is slow, and ocr-4 fails each call with this message.
func (b *balancer) startPool(message string) {
	b.t.Helper()
	if err := os.WriteFile(filepath.Join(b.dir, "error.txt"), []byte(message), 0o600); err != nil {
		b.t.Fatal(err)
	}
	for i, command := range []string{"sleep 0.1", "sleep 0.1", "sleep 1.5", "sh -c 'cat error.txt >&2; exit 1'", "sleep 0.1"} {
		id := fmt.Sprint("ocr-", i+1)
		b.start("worker", "--balancer", b.grpc, "--id", id, "--slots", "2", "--drain-timeout", "1s", "--exec", "ocr="+command)
		b.eventually("the worker is registered", func() bool { return strings.Contains(b.client("workers"), id) })
	}
}

// callPool makes calls until the broken worker is failing.
func (b *balancer) callPool() {
	b.t.Helper()
	b.eventually("a worker is failing", func() bool {
		_ = b.command(append([]string{"submit", "ocr"}, slices.Repeat([]string{"page"}, 20)...)...).Run() // some fail
		return strings.Contains(b.client("workers"), "failing")
	})
}

func TestFunction_BrokenAndSlowWorker_StandOutAndTheCommandCures(t *testing.T) {
	b := startBalancer(t, "")
	b.startPool(nasty)
	w := openBrowser(t, b)
	w.open("function?name=ocr")
	w.wants("ocr-5", "round-robin")
	b.callPool()
	long := "ocr" + strings.Repeat("x", 125)
	b.start("worker", "--balancer", b.grpc, "--id", long, "--drain-timeout", "1s", "--exec", "ocr=cat")
	shown := `<script>document.title='owned'</script><img src=x onerror=alert(1)>`
	w.wants("ocr-4 is failing", "reparto drain ocr-4", "× slower", "Calls in the last minute", "Recent errors of calls", shown, long)
	order := must(w, chromedp.Evaluate[[]string](`[...document.querySelectorAll("#worker-figures th a")].map(a => a.innerText)`))
	if want := []string{"ocr-4", "ocr-3", "ocr-1", "ocr-2", "ocr-5", long}; !slices.Equal(order, want) {
		t.Errorf("the open page has the workers %q, want %q", order, want)
	}
	if must(w, chromedp.Evaluate[bool](`!!document.querySelector("main img, main script")`)) {
		t.Error("the page has taken text for markup")
	}
	command := strings.Fields(must(w, chromedp.Evaluate[string](`document.querySelector(".command").innerText`)))
	for _, width := range []int64{1200, 390} {
		must(w, chromedp.EmulateViewport(width, 800))
		w.open("function?name=ocr")
		w.fits(".command", "#calls div", "#worker-figures tbody tr > *", "#call-errors tbody tr > *")
		w.open("worker?id=ocr-4")
		w.wants("EXIT_STATUS", shown)
		w.fits("#worker-figures tbody tr > *")
	}
	w.open("")
	b.client(command[1:]...)
	w.wants("No problems found.")
}
