package browser

import (
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

func TestTasks_SharedLinkWithATime_NextSearchKeepsIt(t *testing.T) {
	b := startBalancer(t, "")
	b.client("enqueue", "--id", "recent", "nobody", "x")
	w := openBrowser(t, b)
	for _, before := range []string{"2020-01-31T18:00:07Z", "2020-01-31", "2020-01-31T18:00:00.000001+01:00"} {
		w.open("tasks?to=" + url.QueryEscape(before))
		must(w, chromedp.SendKeys(chromedp.CSS("#f-function"), "nobody\r"))
		b.eventually("the search has loaded its page", func() bool {
			at, _ := chromedp.Run(w.ctx, chromedp.Location()) // fails while a page is loaded
			return strings.Contains(at, "function=nobody")
		})
		w.wants("No enqueued task matches.")
	}
}
