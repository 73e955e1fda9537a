//go:build unix

package manual

import (
	"regexp"
	"slices"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

func checkChangingCode(e *example) {
	e.work()
	checkEnqueueTime(e)
	checkSavedVersion(e)

	e.returnsInTurn("notify", errDown, true, errDown, true)
	old := e.finish(e.enqueue("mail", "1"), client.Succeeded)
	renamed := e.finish(e.call("mailUser", 2), client.Succeeded)
	e.equal([]any{len(old.Attempts), len(renamed.Attempts), renamed.Function, renamed.MaxAttempts}, "[2 2 mail.send 20]")
}

// checkEnqueueTime checks the manual's example of a workflow that chooses between old and new code by its enqueue time.
// A run that was enqueued before the cutoff must stay on the old code after a wait, an automatic retry and a manual
// retry.
func checkEnqueueTime(e *example) {
	e.returns("cutoff", time.Now().Add(time.Hour).UnixMilli())
	e.returnsInTurn("notify", errDown, errDown, true)
	e.must(e.client.Enqueue(e.ctx, client.DurableTask{
		ID: "old", Function: "signup", Payload: []byte("1"), MaxAttempts: 2, Backoff: client.Backoff{Initial: time.Hour},
	}))
	e.suspended("old")
	e.signal("old", "confirm", "")
	testkit.Eventually(e, "the run waits for its retry", func() bool { return e.task("old").FailedAttempts == 1 })
	e.enter("run-now")
	testkit.Eventually(e, "the run has failed", func() bool { return e.task("old").State == client.Failed })
	e.must(e.client.RetryTask(e.ctx, "old"))
	e.outcome("old")
	e.equal(len(slices.Compact(e.calls("cutoff", 4))), 1)

	e.returns("cutoff", time.Now().Add(-time.Minute).UnixMilli())
	id := e.enqueue("signup", "2")
	e.signal(id, "confirm", "")
	e.outcome(id)
	e.equal(e.calls("notify", 0), "[welcome 1 welcome 1 welcome 1 verify 2 welcome 2]")
}

func checkSavedVersion(e *example) {
	steps := regexp.MustCompile("`([^`\n]*\"version\"[^`\n]*)`").FindAllStringSubmatch(readFile(e.T, e.source.page), -1)
	e.equal(len(steps), len(builders))
	for _, step := range steps {
		e.contains(readFile(e.T, "internal/lab/manual/testdata/changing-code.txt"), step[1])
	}
	e.returns("deployed", 1)
	old := e.suspended(e.enqueue("versioned", "0")).ID
	e.returns("deployed", 2)
	for i, id := range []string{old, e.enqueue("versioned", "0")} {
		e.signal(id, "confirm", "")
		e.equal(e.outcome(id), i+1)
	}
}
