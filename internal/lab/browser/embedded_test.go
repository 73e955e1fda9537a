package browser

import (
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

func TestConsole_BelowAPrefixAndBehindALogin_Works(t *testing.T) {
	b := &balancer{t: t, dir: t.TempDir()}
	log := b.start("application")
	b.http = b.address(log, "HTTP")
	w := openBrowser(t, b)
	base := w.root + "/admin/jobs/"
	must(w, chromedp.Navigate(base+"tasks"))
	w.press("Enter the shop")
	w.wants("Overview")
	w.visitAllBelow(base)

	must(w, chromedp.Navigate(base+"tasks?state=FAILED"))
	w.press("Retry all that match")
	w.wants("Tasks that would be queued again: 1.")
	w.press("Retry these tasks")
	w.wants("Tasks queued again: 1.")
	must(w, chromedp.Navigate(base+"try?function=pack"))
	w.press("Submit")
	w.wants("✓ succeeded", "packed") // the page updates itself
	w.press("Español")
	w.wants("Resultado")

	must(w, chromedp.Navigate(base))
	must(w, chromedp.Evaluate[string](`document.cookie = "admin=; path=/; max-age=0"`))
	w.press("Tareas")
	w.wants("Enter the shop")
	if strings.Contains(log(), "stray request") {
		t.Error("the browser has left the prefix")
	}
}

// visitAllBelow follows the links to each path once. Every address on these pages must be below base.
func (w *tab) visitAllBelow(base string) {
	const addresses = `[...document.querySelectorAll("[href], [src], [action], [formaction]")].map(e => new URL(
		["href", "src", "action", "formaction"].map(name => e.getAttribute(name)).find(Boolean), location).href)`
	const links = `[...document.querySelectorAll("a[href]:not([download])")].map(
		e => new URL(e.getAttribute("href"), location).href)`
	const status = `performance.getEntriesByType("navigation")[0].responseStatus`
	seen := map[string]bool{}
	for open := []string{base}; len(open) > 0; open = open[1:] {
		page, err := url.Parse(strings.TrimPrefix(open[0], base))
		if err != nil {
			w.t.Fatal(err)
		}
		isDownload := strings.Count(page.Path, "/") > 1
		if seen[page.Path] || isDownload {
			continue
		}
		seen[page.Path] = true
		must(w, chromedp.Navigate(open[0]))
		if code := must(w, chromedp.Evaluate[int](status)); code != 200 {
			w.t.Errorf("%s has the status %d: %s", open[0], code, w.text())
		}
		for _, address := range must(w, chromedp.Evaluate[[]string](addresses)) {
			if !strings.HasPrefix(address, base) {
				w.t.Fatalf("%s refers to %s", open[0], address)
			}
		}
		open = append(open, must(w, chromedp.Evaluate[[]string](links))...)
	}
	for _, path := range []string{"tasks/good", "tasks/bad", "schedule", "worker", "limits", "settings"} {
		if !seen[path] {
			w.t.Errorf("no link leads to %s", path)
		}
	}
}
