package browser

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/animation"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// form is an action of the console. In its texts and commands, # stands for a name that no other trial uses.
type form struct {
	name string
	// prepare has the commands that make the subject. "worker" starts a worker.
	prepare []string
	page    string
	// fill is a script that fills in the form, and button the beginning of its button's text.
	fill, button string
	// done is the notice after the action. other is what a second operator does, and late the notice after that.
	done, other, late string
}

const (
	delayed   = "enqueue --id # --delay 1h # x"
	question  = "enqueue --id # --manual # x"
	scheduled = "schedule put # --every 24h --function # --overlap allow"
	checkAll  = `document.querySelectorAll("[name=task]").forEach(box => box.checked = true)`
)

var forms = []form{
	{
		name: "approve", prepare: []string{question, "enqueue --id #-older --manual # y"}, page: "approvals?function=#",
		button: "Approve", done: "You have approved the task #", other: "cancel --all --function #", late: "had changed",
	},
	{
		name: "reject", prepare: []string{question}, page: "tasks/#",
		button: "Reject", done: "You have rejected the task #.", other: "answer # yes", late: "The task # had changed",
	},
	{
		name: "cancel", prepare: []string{question}, page: "tasks/#",
		button: "Cancel", done: "You have cancelled the task #.", other: "answer # yes", late: "The task # had changed",
	},
	{
		name: "retry", prepare: []string{delayed, "cancel #"}, page: "tasks/#",
		button: "Retry", done: "You have retried the task #.", other: "retry #", late: "The task # had changed",
	},
	{
		name: "run-now", prepare: []string{delayed}, page: "tasks/#",
		button: "Run now", done: "You have ended the wait of the task #.", other: "cancel #", late: "The task # had changed",
	},
	{
		name: "signal", prepare: []string{delayed}, page: "tasks/#",
		fill:   `document.getElementById("signal").open = true; document.getElementById("signal-name").value = "go"`,
		button: "Submit", done: "You have sent the signal to the task #.", other: "cancel #", late: "The task # had changed",
	},
	{
		name: "selected", prepare: []string{question}, page: "tasks?function=#", fill: checkAll,
		button: "Cancel selected", done: "Tasks cancelled: 1.", other: "answer # yes", late: "had already finished: 1.",
	},
	{
		name: "bulk", prepare: []string{delayed, "cancel #", "enqueue --id #-late --delay 1h # y"}, page: "bulk?do=delete&function=#",
		button: "Delete these", done: "Tasks deleted: 1.", other: "cancel #-late", late: "Tasks deleted: 1.",
	},
	{
		name: "pause", prepare: []string{delayed}, page: "function?name=#",
		button: "Pause", done: "You have paused the function #.", other: "pause #", late: "The function # had changed",
	},
	{
		name: "limits", page: "limits?name=#", fill: `document.getElementById("rate").value = "5/s"`, button: "Set limits",
		done: "You have set the limits of the function #.", other: "functions limits # --max-running 2", late: "The function # had changed",
	},
	{
		name: "new", page: "try?function=#", button: "Submit", done: "No connected worker offers the function #",
		other: "pause #", late: "paused",
	},
	{
		name: "drain", prepare: []string{"worker"}, page: "drain?id=#",
		button: "Drain this", done: "You have asked the worker # to", other: "drain #", late: "Nothing was done. The worker #",
	},
	{
		name: "trigger", prepare: []string{scheduled}, page: "schedule?id=#",
		button: "Run now", done: "You have added a run to the schedule #.", other: "schedule pause #", late: "The schedule # had changed",
	},
	{
		name: "schedule", prepare: []string{scheduled}, page: "schedule?id=#",
		button: "Pause", done: "You have paused the schedule #.", other: "schedule delete #", late: "The schedule # was already gone.",
	},
	{
		name: "backfill", prepare: []string{scheduled}, page: "schedule?id=#",
		fill:   `document.getElementById("from").value = "2020-01-01T00:00"; document.getElementById("to").value = "2020-01-01T23:00"`,
		button: "Backfill", done: "Ticks in the period: 1.", other: "schedule pause #", late: "The schedule # had changed",
	},
}

// trial is one use of a form.
type trial struct {
	form
	b  *balancer
	w  *tab
	id string
}

func (x trial) named(text string) string { return strings.ReplaceAll(text, "#", x.id) }

func (x trial) run(command string) {
	x.b.t.Helper()
	if command == "worker" {
		x.b.startWorker(x.id)
		return
	}
	x.b.client(strings.Fields(x.named(command))...)
}

func (b *balancer) startWorker(id string) {
	b.t.Helper()
	b.start("worker", "--balancer", b.grpc, "--id", id, "--drain-timeout", "1s")
	b.eventually("the worker is registered", func() bool { return strings.Contains(b.client("workers"), id+" ") })
}

// open prepares the subject, fills in the form, and returns the place of its button.
func (x trial) open() place {
	x.b.t.Helper()
	for _, command := range x.prepare {
		x.run(command)
	}
	x.w.open(x.named(x.page))
	must(x.w, chromedp.Evaluate[chromedp.Void](x.fill+"; undefined"))
	return x.w.placeOf("main form[method=post] button", x.button)
}

type place struct{ X, Y float64 }

// placeOf scrolls to the first of some elements whose text begins with text, and returns its centre.
func (w *tab) placeOf(selector, text string) place {
	w.t.Helper()
	arguments, err := json.Marshal([]string{selector, text})
	if err != nil {
		w.t.Fatal(err)
	}
	return must(w, chromedp.Evaluate[place](fmt.Sprintf(`(([selector, text]) => {
		const e = [...document.querySelectorAll(selector)].find(e => e.textContent.trim().startsWith(text));
		e.scrollIntoView({block: "nearest"});
		const box = e.getBoundingClientRect();
		return {X: box.x + box.width / 2, Y: box.y + box.height / 2};
	})(%s)`, arguments)))
}

func (w *tab) click(at place) {
	w.t.Helper()
	must(w, chromedp.MouseClickXY(at.X, at.Y))
}

func (w *tab) pointAt(at place) {
	w.t.Helper()
	must(w, chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, at.X, at.Y))
}

func (w *tab) useScript(on bool) {
	w.t.Helper()
	disabled := emulation.SetScriptExecutionDisabledParams{Value: !on}
	if _, err := chromedp.Call(w.ctx, emulation.SetScriptExecutionDisabled, disabled); err != nil {
		w.t.Fatal(err)
	}
}

// stopTime lets every page stay in its first moment, however slow the test is.
func (w *tab) stopTime() {
	w.t.Helper()
	if _, err := chromedp.Call(w.ctx, animation.Enable, cdp.Empty{}); err != nil {
		w.t.Fatal(err)
	}
	if _, err := chromedp.Call(w.ctx, animation.SetPlaybackRate, animation.SetPlaybackRateParams{}); err != nil {
		w.t.Fatal(err)
	}
}

// armedButtons returns the texts of the buttons that a click would reach.
func (w *tab) armedButtons() []string {
	w.t.Helper()
	return must(w, chromedp.Evaluate[[]string](`[...document.querySelectorAll("form[method=post] button")].filter(e => {
		e.scrollIntoView({block: "center"});
		const box = e.getBoundingClientRect();
		return document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === e;
	}).map(e => e.textContent)`))
}

// TestForms_DoubleClick_ActOnce: the second click sends the form again, or lands anywhere on the next page.
func TestForms_DoubleClick_ActOnce(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.stopTime()
	for _, script := range []bool{false, true} {
		w.useScript(script)
		for _, f := range forms {
			x := trial{f, b, w, fmt.Sprint(f.name, "-", script)}
			button := x.open()
			w.click(button)
			w.click(button)
			w.wants(x.named(f.done))
			if armed := w.armedButtons(); len(armed) > 0 {
				t.Errorf("%s: a second click can reach %q", x.id, armed)
			}
		}
		for command, want := range map[string]int{
			"list --function approve-# --state succeeded": 1,
			"list --function approve-# --state scheduled": 1,
			"list --function cancel-# --state cancelled":  1,
			"list --function retry-# --state cancelled":   0,
			"list --function run-now-# --state queued":    1,
			"list --function new-#":                       1,
			"list --function trigger-#":                   1,
			"list --function backfill-#":                  1,
		} {
			command = strings.ReplaceAll(command, "#", fmt.Sprint(script))
			b.eventually(fmt.Sprint(command, " lists ", want), func() bool {
				return strings.Count(b.client(strings.Fields(command+" --output json")...), `"function"`) == want
			})
		}
	}
}

func TestForms_SecondOperatorWasFirst_SaySo(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.useScript(false) // or the page would follow the change
	for _, f := range forms {
		x := trial{f, b, w, f.name}
		button := x.open()
		x.run(f.other)
		w.click(button)
		w.wants(x.named(f.late))
	}
}

func TestLimits_SecondOperatorWasFirst_SecondClickStoresBothChanges(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.open("limits?name=sum")
	must(w, chromedp.Evaluate[string](`document.getElementById("rate").value = "7/s"`))
	b.client("functions", "limits", "sum", "--max-running", "4", "--balance", "least-busy", "--key-rate", "a*=1/s")
	w.press("Set limits")
	w.wants("The form has kept your input.")
	w.press("Set limits")
	w.wants("You have set the limits")
	w.open("function?name=sum")
	w.wants("max-running 4", "rate 7/s", "key-rate a*=1/s", "balance least-busy")
}

func TestConfirmation_ReachedByAClick_IgnoresThePointerUntilItMoves(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.stopTime()
	w.open("workers")
	w.click(w.placeOf("td .button", "Drain"))
	w.wants("Drain the worker worker-1?")
	if armed := w.armedButtons(); len(armed) > 0 {
		t.Errorf("a second click can reach %q", armed)
	}
	button := w.placeOf("button", "Drain this")
	w.pointAt(button)
	w.click(button)
	w.wants("You have asked the worker worker-1 to")
}

func TestWorkers_OneLeavesAboveThePointer_TheRowStays(t *testing.T) {
	b := startBalancer(t, "")
	for _, id := range []string{"a", "b", "c"} {
		b.startWorker("box-" + id)
	}
	w := openBrowser(t, b)
	w.open("workers")
	drain := w.placeOf("td .button", "Drain box-b")
	w.pointAt(drain)
	b.client("drain", "box-a")
	w.wants("Updates wait while you point at a button.")
	w.click(drain)
	w.wants("Drain the worker box-b?")
}

func TestFunction_OpenPages_FollowAPauseAndKeepTheirNotice(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.open("functions")
	b.client("pause", "sum")
	w.wants("sum paused")
	w.open("function?name=sum")
	w.stopTime()
	w.click(w.placeOf("form button", "Resume"))
	w.wants("You have resumed the function sum.")
	must(w, chromedp.Evaluate[chromedp.Void](`document.body.className = ""; undefined`)) // its first moment is over
	b.client("pause", "sum")
	w.wants("You have resumed the function sum.", "This function is paused")
	if armed := strings.Join(w.armedButtons(), " "); strings.Contains(armed, "Resume") {
		t.Errorf("the button that has just appeared takes clicks: %s", armed)
	}
	must(w, chromedp.Reload())
	if w.wants("This function is paused"); strings.Contains(w.text(), "You have resumed") {
		t.Error("the notice appears again")
	}
}

func TestForms_BackButton_RestoresNoOldInput(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	goBack := func(text string) {
		must(w, chromedp.Evaluate[chromedp.Void](`history.back(); undefined`))
		b.eventually("the page before is back", func() bool {
			loaded, _ := chromedp.Run(w.ctx, chromedp.Evaluate[bool](`!document.getElementById("notice")`)) // fails meanwhile
			return loaded
		})
		w.wants(text)
	}
	b.client("enqueue", "--id", "x", "x", "a", "b", "c")
	w.open("tasks?state=QUEUED&function=x")
	must(w, chromedp.Click(chromedp.CSS(`[name=task][value="x-3"]`)))
	w.press("Cancel selected")
	w.wants("You have changed: x-3.")
	goBack("x-2")
	if n := must(w, chromedp.Evaluate[int](`document.querySelectorAll("[name=task]:checked").length`)); n > 0 {
		t.Errorf("%d other tasks are selected", n)
	}

	w.open("limits?name=sum")
	must(w, chromedp.SendKeys(chromedp.CSS("#max-running"), "7"))
	w.press("Set limits")
	w.wants("You have set the limits")
	b.client("functions", "limits", "sum", "--max-running", "2")
	goBack("Limits and keys")
	if got := must(w, chromedp.Evaluate[string](`document.getElementById("max-running").value`)); got != "2" {
		t.Errorf("the form shows %q", got)
	}
}

func TestForm_PageIsUpdated_KeepsItsTicket(t *testing.T) {
	b := startBalancer(t, "")
	w := openBrowser(t, b)
	w.open("function?name=sum")
	ticket := chromedp.Evaluate[string](`document.querySelector("[name=ticket]").value`)
	before := must(w, ticket)
	b.client("functions", "limits", "sum", "--max-running", "2")
	w.wants("max-running")
	if after := must(w, ticket); after != before {
		t.Errorf("the second click of a double click would send %s after %s", after, before)
	}
}
