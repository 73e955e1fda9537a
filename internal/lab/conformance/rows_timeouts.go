package conformance

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"reparto/gen/reason"
	"reparto/internal/lab/conformance/script"
)

var timeoutRows = []Row{
	{
		"timeouts/race",
		"A wait with a timeout also waits for the sleep NAME~timeout. A result that comes first wins. " +
			"The loser keeps nothing open.",
		may | announced, resultBeatsTimeout,
	},
	{
		"timeouts/stays",
		"A timeout on which the handler has acted stays, also once the child has ended, and after a failed attempt.",
		may | announced, timeoutIsADecision,
	},
	{
		"timeouts/again",
		"The second such wait for one child has the sleep NAME~timeout/2. If it escapes, the reason is WAIT_TIMEOUT.",
		may | announced, secondTimedWait,
	},
	{
		"timeouts/each-wait",
		"A call, and waits for any and for all children, take a timeout. A name that is too long for its sleep is hashed.",
		may | announced, eachWaitTimesOut,
	},
	{
		"timeouts/warning",
		"The warning in the answer to a wait is logged.",
		may | announced, warningIsLogged,
	},
}

const hourMs = 3_600_000

var (
	startA = script.Action{Do: "start", Name: "a"}
	nap    = script.Action{Do: "sleep", Name: "nap", AfterMs: hourMs}
)

// timedWait returns a wait of an hour, whose timeout the handler catches.
func timedWait(do, name string) script.Action {
	return script.Action{Do: do, Name: name, TimeoutMs: hourMs, Catch: true}
}

func resultBeatsTimeout(x *scene) {
	s := x.savingWorker()
	r := s.newRun(startA, timedWait("result", "a"))
	r.waits("child a", "sleep a~timeout")
	equal(x, "the length of the sleep", r.sleeps["a~timeout"], hourMs)
	r.succeed("a")
	r.wake("a~timeout")
	r.returns("id-a,out")

	r = s.newRun(startA, timedWait("result", "a"), nap)
	r.waits("child a", "sleep a~timeout")
	r.succeed("a")
	r.waits("sleep nap")
	r.wake("a~timeout")
	r.wake("nap")
	r.returns("id-a,out,-")
}

func timeoutIsADecision(x *scene) {
	r := x.savingWorker().newRun(startA, timedWait("result", "a"), stepCall("b", "two"), nap, failingStep("c"))
	r.waits("child a", "sleep a~timeout")
	r.wake("a~timeout")
	r.waits("sleep nap")
	r.succeed("a")
	r.wake("nap")
	r.fails(declined)
	r.calls[4] = stepCall("c", "three")
	r.returns("id-a,timeout,two,-,three")
	r.wantRan("b", "c", "c")
}

func secondTimedWait(x *scene) {
	second := script.Action{Do: "result", Name: "a", TimeoutMs: 2 * hourMs}
	r := x.savingWorker().newRun(startA, timedWait("result", "a"), stepCall("remind", "sent"), second)
	r.waits("child a", "sleep a~timeout")
	r.wake("a~timeout")
	r.waits("child a", "sleep a~timeout/2")
	equal(x, "the length of the second sleep", r.sleeps["a~timeout/2"], 2*hourMs)
	r.wake("a~timeout/2")
	equal(x, "the failure's step", r.fails(reason.WaitTimeout).GetStep(), "a")
	r.succeed("a")
	r.saved.Inputs[0].Unseen = false // so it wins, though it is late
	r.returns("id-a,timeout,sent,out")
	r.wantRan("remind")
}

func eachWaitTimesOut(x *scene) {
	long := strings.Repeat("n", 125)
	digest := sha256.Sum256([]byte(long))
	hashed := fmt.Sprintf("%x~timeout", digest[:16])
	r := x.savingWorker().newRun(
		startA, timedWait("wait_any", "first"), timedWait("wait_all", ""), timedWait("call", long))
	r.waits("child a", "sleep first~timeout")
	r.wake("first~timeout")
	r.waits("child a", "sleep a~timeout")
	r.wake("a~timeout")
	r.waits("child "+long, "sleep "+hashed)
	r.wake(hashed)
	r.returns("id-a,timeout,timeout,timeout")
}

func warningIsLogged(x *scene) {
	r := x.savingWorker().newRun(startA, timedWait("result", "a"))
	r.warning = "the exam expires before this wait ends"
	r.waits("child a", "sleep a~timeout")
	x.until("the warning in the log", func() bool {
		return slices.ContainsFunc(x.driver.log, func(line string) bool { return strings.Contains(line, r.warning) })
	})
	r.wake("a~timeout")
	r.returns("id-a,timeout")
}
