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
	b := startBalancer(t, "", "--http-trace-url", "http://localhost:16686/trace/{trace_id}")
	b.client("enqueue", "--id", "order-1041", "--metadata", "shop=7", "sum", "12,30")
	b.client("enqueue", "--id", "order-1042", "--metadata", "traceparent=00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "echo", `{"order":1042,"items":["lamp","chair"]}`)
	_ = b.command("enqueue", "--wait", "sum", "12,3O", "7;8").Run() // they fail
	b.client("enqueue", "--id", "report-12", "sleep", "10m")
	b.client("enqueue", "images.scale", "holiday-1.jpg", "holiday-2.jpg", "holiday-3.jpg")
	b.client("wait", "order-1041", "order-1042")
	if *rewrite {
		b.traffic(5 * time.Minute)
	}
	w := openBrowser(t, b)
	for _, shot := range []struct {
		name, path, colours, wants string
		height                     int64
	}{
		{"overview", "", "light", "No worker offers images.scale", 700},
		{"function", "function?name=sleep", "dark", "Tasks per second", 600},
		{"worker", "worker?id=worker-1", "light", "report-12", 520},
		{"tasks", "tasks", "light", "order-1041", 540},
		{"task", "tasks/order-1042", "light", "lamp", 860},
		{"failures", "failures", "dark", "Delete", 220},
		{"graph", "tasks/invoice", "light", "page-2", 760},
	} {
		if shot.name == "graph" {
			b.failJoin()
		}
		must(w, chromedp.EmulateViewport(1200, shot.height))
		w.colours(shot.colours)
		w.open(shot.path)
		w.wants(shot.wants)
		image := must(w, chromedp.CaptureScreenshot())
		if *rewrite && len(image) > 100_000 {
			t.Errorf("%s has %d bytes; want at most 100,000", shot.name, len(image))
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
