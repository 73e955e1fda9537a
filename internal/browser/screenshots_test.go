package browser

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// TestScreenshots_Rewrite_TakesThoseOfTheDocumentation: the pages look as docs/console.md
// shows them. Without -rewrite, the images are discarded.
func TestScreenshots_Rewrite_TakesThoseOfTheDocumentation(t *testing.T) {
	directory := t.TempDir()
	if *rewrite {
		directory = filepath.Join("..", "..", "docs", "console")
	}
	if err := os.MkdirAll(directory, 0o755); err != nil {
		t.Fatal(err)
	}
	b := startBalancer(t, "")
	b.client("enqueue", "--id", "order-1041", "--metadata", "shop=7", "sum", "12,30")
	b.client("enqueue", "--id", "order-1042", "echo", `{"order":1042,"items":["lamp","chair"]}`)
	_ = b.command("enqueue", "--wait", "sum", "12,3O", "7;8").Run() // they fail
	b.client("enqueue", "--id", "report-12", "sleep", "10m")
	b.client("enqueue", "images.scale", "holiday-1.jpg", "holiday-2.jpg", "holiday-3.jpg")
	b.client("wait", "order-1041", "order-1042")
	w := openBrowser(t, b)
	must(w, chromedp.EmulateViewport(1100, 560))
	for _, shot := range []struct{ name, path, colours, wants string }{
		{"overview", "", "light", "No worker offers images.scale"},
		{"tasks", "tasks", "light", "order-1041"},
		{"task", "tasks/order-1042", "light", "lamp"},
		{"failures", "failures", "dark", "Retry"},
	} {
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
