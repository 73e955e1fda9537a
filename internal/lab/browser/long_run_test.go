package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// chat starts a conversation, and sends it some messages with a pause before each.
func (b *balancer) chat(id string, turns int, pause time.Duration) {
	b.t.Helper()
	b.client("enqueue", "--id", id, "support.chat", "ada")
	for turn := 1; turn <= turns; turn++ {
		time.Sleep(pause) // the timeline shows it
		b.client("send", id, "message", "Where is my parcel?")
		b.eventually("the chat has replied", func() bool {
			return strings.Count(b.client("list", "--parent", id, "--state", "succeeded"), "chat.reply") == turn
		})
	}
}

func TestChat_ManyTurns_KeepsItsOrderAndTakesSignals(t *testing.T) {
	b := startBalancer(t, "")
	b.start("shop", b.grpc)
	w := openBrowser(t, b)
	b.chat("chat", 4, 0)
	w.open("tasks/chat")
	w.wants("Run of 26 tasks", "Awaited signals", "clean-up")
	rest := w.text()
	for turn := 1; turn <= 4; turn++ {
		for _, row := range []string{fmt.Sprint("message/", turn), "× 5", fmt.Sprint("reply/", turn)} {
			var found bool
			if _, rest, found = strings.Cut(rest, row); !found {
				t.Fatalf("turn %d lacks %q in its place:\n%s", turn, row, w.text())
			}
		}
	}
	w.press("Zoom in")
	w.wants("Whole run", "Earlier", "Later")
	must(w, chromedp.EmulateViewport(390, 800))
	w.fits("#send > div", "#timeline nav a")
	must(w, chromedp.SendKeys(chromedp.CSS("#signal-value"), "bye"))
	w.press("Submit")
	w.wants("You have sent the signal", "→ bye", "Not needed")
	w.open("settings")
	w.fits("td", "tbody th")
}

func TestRetry_RunWithCleanUp_SaysWhatItRepeats(t *testing.T) {
	b := startBalancer(t, "")
	b.start("shop", b.grpc)
	w := openBrowser(t, b)
	_ = b.command("enqueue", "--wait", "--id", "seat", "seat.book", "card").Run() // it fails
	w.open("tasks/seat")
	w.wants("1 succeeded", "pay step", "pause after failed try 1", "no such file", "needs the first step to repeat")
	if err := os.WriteFile(filepath.Join(b.dir, "card"), []byte("paid"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(w, chromedp.Evaluate[chromedp.Void](`document.getElementById("from-name").value = "reserve"; undefined`))
	w.press("Show what is repeated")
	w.wants("Repeated\nreserve, pay", "Kept\nquote, release")
	w.press("Retry")
	w.wants("You have retried the task")
	b.client("wait", "seat")
	w.open("tasks/seat")
	if text := w.text(); strings.Contains(text, "seat of attempt 1") || !strings.Contains(text, "seat of attempt") {
		t.Errorf("the step reserve was not repeated:\n%s", text)
	}
}

func TestProblems_UnansweredQuestion_IsRedOnlyIfItsRunFails(t *testing.T) {
	b := startBalancer(t, "")
	b.start("shop", b.grpc)
	w := openBrowser(t, b)
	b.client("enqueue", "--wait", "--id", "lenient", "ask", "lenient")
	_ = b.command("enqueue", "--wait", "--id", "strict", "ask", "strict").Run() // it fails
	for path, wants := range map[string][]string{
		"":              {"question.strict: 1 expired task", "ask: 1 failed task"},
		"tasks/lenient": {"expired, handled"},
		"tasks/strict":  {"while it waited for an answer"},
	} {
		w.open(path)
		w.wants(wants...)
		if text := w.text(); strings.Contains(text, "question.lenient: ") || strings.Contains(text, "waited to run") {
			t.Errorf("%q shows:\n%s", path, text)
		}
	}
}
