package explain

import (
	"fmt"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/text/shell"
	"reparto/internal/text/timespan"
	"reparto/internal/wire/remedy"
)

// State describes why a task is in its current state. why is passed to End.
func State(x *dispatch.Explanation, why *pb.Failure) string {
	r := x.Record
	if r.State.Terminal() {
		return End(r, why)
	}
	if x.HolderRestarts {
		return fmt.Sprintf("It is %s. Balancer %s has stopped, and continues it after its restart. "+
			"If that balancer is not back within its lease, another one adopts the task.", r.State, x.Holder)
	}
	if x.Holder != "" {
		return fmt.Sprintf("It is %s. Balancer %s holds it and has not answered, so no more is known. If that balancer is gone, another one adopts the task.", r.State, x.Holder)
	}
	if x.Unread {
		return fmt.Sprintf("It is %s, and its balancer has yet to read it from the store.", r.State)
	}
	var says []string
	say := func(format string, args ...any) { says = append(says, fmt.Sprintf(format, args...)) }
	switch {
	case x.Waits() != 0:
		say("%s", explainWaits(x))
	case x.Node != "" && !x.Unsent && x.WorkerID != "":
		say("It was handed over to balancer %s and runs at worker %s there, attempt %d, for %s.", x.Node, x.WorkerID, x.Attempt, timespan.Rounded(x.Running))
	case x.Node != "" && !x.Unsent:
		say("It was handed over to balancer %s %s ago, attempt %d.", x.Node, timespan.Rounded(x.Running), x.Attempt)
	case x.Node != "":
		say("It is assigned to balancer %s and not sent yet: the store has not recorded the attempt or read the payload.", x.Node)
	case x.Unsent:
		say("It is assigned to worker %s and not sent yet: the store has not recorded the attempt or read the payload.", x.WorkerID)
	case r.State == task.Running && x.LastHeard < 0:
		say("It runs at worker %s, attempt %d, for %s; the worker is not connected.", x.WorkerID, x.Attempt, timespan.Rounded(x.Running))
	case r.State == task.Running:
		say("It runs at worker %s, attempt %d, for %s; the worker was last heard %s ago.", x.WorkerID, x.Attempt, timespan.Rounded(x.Running), timespan.Rounded(x.LastHeard))
	case limited(x):
		say("It waits for a limit: %s; %s.", explainLimits(x), before(x.Position))
	default:
		say("It waits for a worker; %s.", before(x.Position))
	}
	if x.Overflow {
		say("It is in the overflow on disk, because the balancer's memory has no room for the tasks of all keys. "+
			"Tasks leave the overflow by priority and arrival, or earlier if the keys before them "+
			"are at their limits. With a larger %s, more keys take turns.", remedy.Fit("--memory"))
	}
	if x.Line.Debounced {
		say("Until it starts, a newer task of its key replaces it.")
	}
	if r.Manual() {
		say("It is manual and goes to no worker: answer it with %s.", shell.Command("answer", []string{r.ID}))
		return strings.Join(says, " ")
	}
	if x.Suspect && r.State != task.Running {
		say("It was on workers that were lost, so it goes to one that runs no other such task.")
	}
	if x.StoreDown != nil {
		say("The store is unavailable, so no durable task is given out: %v.", x.StoreDown)
	}
	says = append(says, explainBalancing(x)...)
	if r.State == task.Running {
		return strings.Join(says, " ")
	}
	if x.Paused {
		say("The function %s is paused.", r.Function)
	}
	if x.Stopping {
		say("Its balancer is stopping, and starts no more tasks. Once its running ones have ended, the next balancer takes it over.")
		return strings.Join(says, " ")
	}
	switch {
	case x.Workers == 0:
		if x.TooSmall+x.NoInputs == 0 {
			say("No connected worker offers the function %s.", r.Function)
		}
	case x.FreeSlots <= 0:
		say("Connected workers that offer the function %s: %d. Their %d slots are all in use.", r.Function, x.Workers, x.Slots)
	default:
		say("Connected workers that offer the function %s: %d, with %d of %d slots free.", r.Function, x.Workers, x.FreeSlots, x.Slots)
	}
	if x.StuckSlots > 0 {
		say("Slots held by stuck handlers, which have not returned although their attempts have ended: %d. Restart the worker if they never do.", x.StuckSlots)
	}
	if x.Peers > 0 {
		say("Workers at other balancers offer it; their free slots: %d.", x.PeerSlots)
	}
	if x.TooSmall > 0 {
		say("Connected workers that offer it and accept less than its %d bytes: %d.", payloadBytes(r), x.TooSmall)
		if x.Workers+x.Peers+x.NoInputs == 0 {
			say("No connected worker accepts a payload of that size: %s.", task.RaiseWorkerLimit)
		}
	}
	if x.NoInputs > 0 && r.Repeats() {
		say("Connected workers that offer the function %s but can't repeat failed steps, as its retry asks for: %d. "+
			"Start a worker with a newer SDK.", r.Function, x.NoInputs)
	} else if x.NoInputs > 0 && r.Paged {
		say("Connected workers that offer the function %s but lack signals and pages, which the task's saves need: %d. "+
			"Start a worker with a newer SDK.", r.Function, x.NoInputs)
	} else if x.NoInputs > 0 && r.HasSaves {
		say("Connected workers that offer the function %s but can't continue after saved steps: %d. Start a worker with a newer SDK.", r.Function, x.NoInputs)
	} else if x.NoInputs > 0 {
		say("Connected workers that offer the function %s but can't take the task's inputs: %d. Start a worker with a newer SDK; text workers and older ones run only tasks with pipe or omit_results.", r.Function, x.NoInputs)
	}
	return strings.Join(says, " ")
}

// payloadBytes returns the size that counts against a worker's limit.
func payloadBytes(r *task.Record) int64 {
	if r.Blob != nil {
		return r.Blob.Size + int64(r.InputBytes())
	}
	return int64(r.PayloadBytes + r.InputBytes())
}

// End describes how a task ended. f is why it has not succeeded, or nil.
func End(r *task.Record, f *pb.Failure) string {
	var b strings.Builder
	switch r.State {
	case task.Succeeded:
		b.WriteString("It succeeded")
	case task.Failed:
		b.WriteString("It failed")
	case task.Cancelled:
		b.WriteString("It was cancelled")
	case task.Expired:
		b.WriteString("It expired")
	}
	fmt.Fprintf(&b, " at %s", clock(r.Finished))
	if o := &r.Outcome; r.Manual() {
		b.WriteString(explainAnswer(r))
	} else if o.Attempt > 0 {
		fmt.Fprintf(&b, " on attempt %d", o.Attempt)
		if o.WorkerID != "" {
			fmt.Fprintf(&b, " by worker %s", o.WorkerID)
		}
	}
	if f != nil {
		fmt.Fprintf(&b, ": %s", f.Reason)
		if f.Message != "" {
			fmt.Fprintf(&b, " (%s)", f.Message)
		}
		b.WriteString(inStep(f.GetStep()))
	}
	if !r.ForgetAt.IsZero() {
		fmt.Fprintf(&b, "; it is remembered until %s", clock(r.ForgetAt))
	}
	b.WriteString("." + explainNoRetry(r))
	if r.State != task.Succeeded && r.CallsWithAuthorization() {
		b.WriteString(" It came with its caller's authorization, so only that caller can run it again.")
	}
	return b.String()
}

// countedUp is the position up to which the backend counts the tasks ahead of a task.
const countedUp = 10_000

func before(position int) string {
	switch {
	case position <= 0:
		return "it is the next of its queue"
	case position >= countedUp:
		return fmt.Sprintf("%d tasks or more are before it", countedUp)
	case position == 1:
		return "about 1 task is before it"
	}
	return fmt.Sprintf("about %d tasks are before it", position)
}

// explainAnswer continues the sentence on the end of a manual task.
func explainAnswer(r *task.Record) string {
	n := len(r.Attempts)
	switch {
	case n == 0 || r.State != task.Succeeded && r.State != task.Failed:
		return ""
	case r.Attempts[n-1].Principal == "":
		return " by an answer"
	}
	return " by the answer of " + r.Attempts[n-1].Principal
}

// explainNoRetry says why no attempt followed the last one, after a space; empty if that does not apply.
func explainNoRetry(r *task.Record) string {
	const begin = " No attempt followed, because "
	switch r.NoRetry() {
	case task.RetryNotRequested:
		return begin + "the handler did not ask for a retry."
	case task.AttemptsUsed:
		return begin + fmt.Sprintf("the attempts are used up: %d of %d failed.", r.FailedAttempts, r.MaxAttempts)
	case task.TimeToLiveEnded:
		return begin + "the time to live ended before another could begin."
	case task.WorkersLost:
		return begin + "too many workers were lost while they ran the task."
	}
	return ""
}

// clock formats a time for messages.
func clock(t time.Time) string { return t.UTC().Format(time.RFC3339) }
