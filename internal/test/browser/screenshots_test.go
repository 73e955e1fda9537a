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
	add := b.report()
	for _, chapter := range []string{"sales", "returns", "stock", "suppliers"} {
		add(chapter)
	}
	if *rewrite {
		b.traffic(5 * time.Minute)
	}
	w := openBrowser(t, b)
	for _, shot := range []struct {
		name, path, colours, wants string
		width, height              int64
	}{
		{"overview", "", "light", "keeps dying", 1200, 895},
		{"function", "function?name=sleep", "dark", "Tasks per second", 1200, 760},
		{"workers", "workers", "light", "shop-1", 1200, 312},
		{"tasks", "tasks?state=FAILED", "light", "invoice-", 1200, 540},
		{"task", "tasks/invoice-7", "light", "index out of range", 1200, 1066},
		{"running", "tasks/report", "light", "About suppliers", 1200, 548},
		{"phone", "tasks?state=FAILED", "light", "invoice-", 390, 780},
		{"failures", "failures", "dark", "Delete", 1200, 260},
		{"graph", "tasks/invoice", "light", "page-2", 1200, 760},
	} {
		if shot.name == "graph" {
			b.failJoin()
		}
		must(w, chromedp.EmulateViewport(shot.width, shot.height))
		w.colours(shot.colours)
		w.open(shot.path)
		w.wants(shot.wants)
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
