package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/task"
)

// Expired tasks are deleted in small steps, so that other work is not delayed. If that falls behind,
// the steps grow and follow each other without a pause.
const (
	sweepStep      = 200 // tasks that are deleted in one write
	maxSweepStep   = 32 * sweepStep
	maxSweepLag    = 2 * retentionPause // after its ForgetAt, from which a task shows that the steps are too slow
	retentionPause = time.Second
	stepPause      = retentionPause / 50 // if more tasks are left to delete
	maxUndeletable = 10_000
)

// retentionPace says how soon the next step of the retention follows.
type retentionPace int

const (
	// resting follows the last page, an error, or a page with tasks that are not due yet; see forgettable.
	resting retentionPace = iota
	// walking follows a page after which more tasks are due.
	walking
	// catchingUp replaces walking while tasks are overdue by maxSweepLag, and the store can take larger steps.
	catchingUp
)

// pause returns the time before the next step.
func (p retentionPace) pause() time.Duration {
	switch p {
	case catchingUp:
		return 0
	case walking:
		return stepPause
	default:
		return retentionPause
	}
}

// retention is the position of the repeated walk through the tasks that may be deleted.
type retention struct {
	pace retentionPace
	// next is the token of the next page; empty: start again. It is empty only while resting.
	next string
	// step is the size of the next page. It is above sweepStep while catchingUp, and equal to it otherwise.
	step int
	// undeletable are the IDs of tasks that the store refuses to delete, so that each is
	// tried and logged only once. The set is cleared when it has more than maxUndeletable
	// entries.
	undeletable map[string]struct{}
	needed      knownNeeds
}

// replacedOutcomes has the IDs whose outcomes were deleted or retried during a step of the retention, and is
// nil between the steps. By the end of the step, such an ID may have a new outcome, which must stay.
type replacedOutcomes map[string]bool

func (ids replacedOutcomes) note(changes []task.Change) {
	for i := 0; ids != nil && i < len(changes); i++ {
		if c := &changes[i]; c.Forget != "" || c.Was.Terminal() {
			ids[c.Key()] = true
		}
	}
}

// runRetention deletes tasks when their retention has passed.
func (d *Dispatcher) runRetention(ctx context.Context) {
	timer := time.NewTimer(retentionPause)
	defer timer.Stop()
	r := retention{step: sweepStep, undeletable: map[string]struct{}{}}
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		d.forget(ctx, &r)
		timer.Reset(r.pace.pause())
	}
}

// forget deletes the tasks of one page, and skips those that must be kept. If the store
// fails, the walk starts again; the committer reports the failure.
func (d *Dispatcher) forget(ctx context.Context, r *retention) {
	d.mu.Lock()
	at := d.state.Clock.Forgettable(d.now())
	d.committer.replaced = replacedOutcomes{}
	d.mu.Unlock()
	after, step, began := r.next, r.step, time.Now()
	r.pace, r.next, r.step = resting, "", sweepStep
	page, next, err := d.opt.Store.Forgettable(ctx, at, task.Page{After: after, Limit: step})
	if err != nil {
		page, next = nil, ""
	}
	page, early := d.forgettable(ctx, page)
	page = d.unneeded(ctx, page, &r.needed)
	g := d.forgetAll(page, r.undeletable)
	if g != nil {
		if g.await(ctx) != nil {
			return
		}
		if len(r.undeletable) > maxUndeletable {
			clear(r.undeletable)
		}
		for id := range g.undeletable {
			r.undeletable[id] = struct{}{}
		}
	}
	r.next = next
	if next == "" || early > 0 {
		return
	}
	r.pace = walking
	isBehind := len(page) > 0 && at.Sub(page[0].ForgetAt) > maxSweepLag
	if isBehind {
		r.step = nextSweepStep(step, time.Since(began), d.opt.StoreLimit)
	}
	if r.step > sweepStep {
		r.pace = catchingUp
	}
}

// nextSweepStep returns the size of the next step while the retention is behind. All other changes wait for the write
// of a step, so that must stay well within the store's time limit.
func nextSweepStep(step int, took, limit time.Duration) int {
	switch {
	case took > limit/2:
		return max(step/2, sweepStep)
	case took > limit/4:
		return step
	}
	return min(2*step, maxSweepStep)
}

// withoutLapsed removes the tasks whose retention has passed. After the wall clock was set, Query.KeptAt
// does not cover them all.
func (d *Dispatcher) withoutLapsed(page []task.Record) []task.Record {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, kept := d.now(), page[:0]
	if d.state.Clock.KeptAt(now).Equal(d.state.Clock.Forgettable(now)) {
		return page
	}
	for i := range page {
		if r := &page[i]; !r.State.Terminal() || !d.lapsedLocked(r) {
			kept = append(kept, *r)
		}
	}
	return kept
}

// forgetAll adds the deletion of the page's tasks to the next write, except those that
// must be kept. It returns the group of that write, or nil if there is nothing to delete.
func (d *Dispatcher) forgetAll(page []task.Record, left map[string]struct{}) *group {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, replaced := len(d.committer.extra), d.committer.replaced
	d.committer.replaced = nil
	if d.health.err != nil && n > 0 { // the failed write has those of the last step, and is repeated
		return nil
	}
	for i := range page {
		id := page[i].ID
		_, skip := left[id]
		skip = skip || len(d.committer.retrying[id]) > 0 // an ancestor's retention may end during a child's retry
		if !skip && !replaced[id] && d.state.MayForget(id) {
			d.committer.add(task.Change{Forget: id})
		}
	}
	if len(d.committer.extra) == n {
		return nil
	}
	return d.committer.join()
}
