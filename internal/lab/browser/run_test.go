package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// order starts a run of the shop, and waits until it needs its approval.
func (b *balancer) order(id string) {
	b.t.Helper()
	b.client("enqueue", "--id", id, "order.fulfil", `{"customer":"acme","items":["desk","chair"]}`)
	b.eventually("the order waits for its approval", func() bool { return strings.Contains(b.client("tree", id), "UNANSWERED") })
}

func TestRun_SmallAndLarge_AreFollowedAnsweredAndListed(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	b.client("enqueue", "--id", "order", "order.fulfil", nasty)
	b.client("enqueue", "--id", "book", "book.scan", "300")

	// The page follows the run in place, and keeps what is typed meanwhile.
	w.open("tasks/order")
	must(w, chromedp.Evaluate[chromedp.Void](`window.sameLoad = true; undefined`))
	b.start("shop", b.grpc)
	w.wants("Run of 4 tasks", "2 succeeded", "1 unanswered", "Cancel 2 tasks", "step → 1249.5", "cool-off", "the bank does not answer", "Ship goods", "the answer below")
	must(w, chromedp.SendKeys(chromedp.CSS("textarea"), "by express"))
	b.client("enqueue", "--after", "order", "echo")
	w.wants("Run of 5 tasks", "Cancel 3 tasks", "Dependencies")
	if !must(w, chromedp.Evaluate[bool](`window.sameLoad === true && document.activeElement.value === "by express" && !violations.length && !document.querySelector("main img")`)) {
		t.Error("an update has lost the answer, violated the policy, or taken text for markup")
	}
	w.press("Approve")
	w.wants("6 succeeded", "parcel.ship")
	w.press("order.approve")
	w.wants("by express")

	// A large run is folded, and fits a phone.
	must(w, chromedp.EmulateViewport(390, 800))
	_ = b.command("wait", "book").Run() // it fails
	w.open("tasks/book")
	w.wants("Run of 301 tasks", "× 300", "page/217", "Retry 2 tasks")
	w.fits(".timeline td", ".summary")
	w.press("page.read page/217")
	w.wants("Retry from its parent")
	w.open("bulk?do=retry&state=FAILED&function=page.read")
	w.wants("Runs that would be retried: 1.")
	w.press("Menu")
	w.press("Tasks")
	w.wants("All 3\n")
	must(w, chromedp.Click(chromedp.CSS(`[name="children"]`)))
	w.wants("All 307")

	// A chart shows the values under the pointer, once it has some.
	w.open("")
	b.eventually("the chart has a point", func() bool {
		return must(w, chromedp.Evaluate[bool](`document.querySelector(".values").textContent !== ""`))
	})
	w.press("Pause updates")
	must(w, chromedp.Click(chromedp.CSS("figure:first-child .pointed")))
	w.wants("UTC\nNew: ", "\nFinished: ")
}
