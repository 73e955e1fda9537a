package browser

import (
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// TestScreenshots_Rewrite_TakesThoseOfTheDocumentation: the pages look as docs/operate/console.md
// shows them. Without -rewrite, the images are discarded.
func TestScreenshots_Rewrite_TakesThoseOfTheDocumentation(t *testing.T) {
	directory := t.TempDir()
	if *rewrite {
		directory = filepath.Join("..", "..", "..", "docs", "operate", "console")
	}
	if err := os.MkdirAll(directory, 0o755); err != nil {
		t.Fatal(err)
	}
	b := startBalancer(t, "")
	b.trouble()
	pages, pause := "300", time.Duration(0)
	if *rewrite {
		pages, pause = "9999", 8*time.Second
		b.traffic(10 * time.Minute)
	}
	w := openBrowser(t, b)
	chat := func() { b.chat("chat-7", 4, pause) }
	order := func() { b.order("order-1042") }
	report := func() { b.report()("sales\nreturns\nstock\nsuppliers") }
	scan := func() { _ = b.command("enqueue", "--wait", "--id", "atlas", "book.scan", pages).Run() } // it fails
	pool := func() {
		b.startPool("CUDA error: device not found")
		b.callPool()
	}
	for _, shot := range []struct {
		name, path, colours, wants string
		height                     int64
		before                     func()
	}{
		{"overview", "", "light", "keeps dying", 870, nil},
		{"function", "function?name=sleep", "dark", "Tasks per second", 640, nil},
		{"task", "tasks/invoice-7", "light", "index out of range", 980, nil},
		{"graph", "tasks/page-2", "light", "stopped 2 tasks", 860, b.failJoin},
		{"run", "tasks/order-1042", "light", "the answer below", 780, order},
		{"chat", "tasks/chat-7", "light", "Awaited signals", 1000, chat},
		{"tasks", "tasks", "light", "report.build", 760, report},
		{"large-run", "tasks/atlas", "dark", "page.read", 845, scan},
		{"failures", "failures", "light", "Delete", 372, nil},
		{"pool", "function?name=ocr", "light", "Recent errors of calls", 900, pool},
	} {
		if shot.before != nil {
			shot.before()
		}
		must(w, chromedp.EmulateViewport(1200, shot.height))
		w.colours(shot.colours)
		w.open(shot.path)
		w.wants(shot.wants)
		if shot.name == "function" {
			must(w, chromedp.Click(chromedp.CSS("figure:first-child .pointed")))
		}
		image := must(w, chromedp.CaptureScreenshot())
		if *rewrite && len(image) > 200_000 {
			t.Errorf("%s has %d bytes; want at most 200,000", shot.name, len(image))
		}
		if err := os.WriteFile(filepath.Join(directory, shot.name+".png"), image, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// traffic fills the charts: it submits tasks in waves, of which some fail.
func (b *balancer) traffic(duration time.Duration) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for i, start := 0, time.Now(); time.Since(start) < duration; i++ {
		payload := fmt.Sprint(50+i%7*20, "ms")
		if i%9 == 0 {
			payload = "no duration"
		}
		calls.Go(func() {
			resp, err := http.Post("http://"+b.http+"/v1/functions/sleep", "text/plain", strings.NewReader(payload))
			if err != nil {
				b.t.Error(err)
				return
			}
			resp.Body.Close()
		})
		perSecond := 7 + 5*math.Sin(time.Since(start).Seconds()/15)
		time.Sleep(time.Duration(float64(time.Second) / perSecond))
	}
}
