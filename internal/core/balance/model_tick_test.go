package balance

import (
	"slices"

	"reparto/internal/core/task"
)

// tick handles everything that is due by now.
func (b *model) tick() {
	var due []*job
	for _, j := range slices.Clone(b.jobs) {
		switch {
		case !j.t.Deadline.After(b.now):
			o := task.Outcome{State: task.Expired, Attempt: j.attempt}
			if j.state == task.Queued && b.tooLarge(j) {
				o.Failure = &task.Failure{Reason: task.ReasonTaskExpired}
			}
			b.end(j, o, task.CancelDeadline)
		case b.waitedTooLong(j):
			b.endLongWait(j)
		case j.state == task.Scheduled && !j.runAt.After(b.now):
			due = append(due, j)
		case j.state == task.Running && j.t.AttemptTimeout > 0 && !j.since.Add(j.t.AttemptTimeout).After(b.now):
			h := j.current
			b.streakOf(b.session(h.ses), j).timeouts++
			b.session(h.ses).hadSetback = true
			j.current = nil
			j.past[h.token] = &past{attempt: h.attempt}
			j.late = append(j.late, h)
			b.wantCancel(h, task.CancelAttemptTimeout)
			b.failed(h, j, &task.Failure{Reason: task.ReasonAttemptTimeout, Retry: true}, b.session(h.ses).worker)
		case j.state == task.Running && j.current.trial && !j.current.trialEnd.After(b.now):
			j.current.trial, j.current.trialEndFact = false, b.facts
			j.cleared = true
		}
	}
	slices.SortStableFunc(due, func(x, y *job) int { return x.runAt.Compare(y.runAt) })
	for _, j := range due {
		if j.awaited != "" {
			b.loseUnclaimed(j)
			continue
		}
		b.enqueue(j)
	}
	b.failTooLarge()
	b.restartTurns()
}

// restartTurns begins a new count of turns for owners that have only tasks that were
// queued in this fact. Whether the earlier ones had ended by then is not specified.
func (b *model) restartTurns() {
	for function, owners := range b.turnsSince {
		for owner := range owners {
			if !slices.ContainsFunc(b.waiting[function], func(w *job) bool { return w.t.Owner == owner && w.losses < 2 && w.fact != b.facts }) {
				delete(owners, owner)
			}
		}
	}
}
