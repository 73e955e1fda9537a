package dispatch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"reparto/internal/core/task"
	"reparto/internal/engine/stall"
	"reparto/internal/engine/waits"
)

// rotation runs the rounds for the tasks that an adoption has left in the store; see
// balance.State.BeginRound.
type rotation struct {
	// adopting is acquired for an adoption or a round, of which the state has one at a time.
	adopting *semaphore.Weighted
	wanted   chan struct{} // wakes runRotation
}

func newRotation() rotation {
	return rotation{adopting: semaphore.NewWeighted(1), wanted: make(chan struct{}, 1)}
}

const (
	// roundPause is the least time for which tasks keep the reserve.
	roundPause = time.Second
	// pausesPerRound makes the pause longer if a round is slow, so that it does not keep the store busy.
	pausesPerRound = 4
)

// runRotation runs rounds while tasks are left out, until ctx ends.
func (d *Dispatcher) runRotation(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.rotation.wanted:
		}
		d.log.Warn("memory has no room for all adopted tasks; the others take turns, which delays them: raise --memory or --max-warm-tasks")
		for failed := false; ; {
			began := time.Now()
			left, err := d.rotate(ctx)
			if ctx.Err() != nil {
				return
			}
			if err != nil && !failed {
				d.log.Error("adopted tasks can't be read from the store; they wait until they can", "store", d.opt.StoreName, "error", err)
			}
			d.reportLeftOut(left, err)
			if failed = err != nil; left == 0 {
				d.log.Info("all adopted tasks are in memory")
				break
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(max(roundPause, pausesPerRound*time.Since(began))):
			}
		}
	}
}

// moreRoom is the remedy for stall.Memory.
const moreRoom = "raise --memory or --max-warm-tasks, or wait until the backlog has shrunk"

// reportLeftOut reports the result of a round as a stall.
func (d *Dispatcher) reportLeftOut(left int, err error) {
	s := stall.Stall{
		Problem: fmt.Sprintf("memory has no room for about %d adopted tasks, so they take turns", left),
		Remedy:  moreRoom,
	}
	if err != nil {
		s.Problem, s.Remedy = s.Problem+"; "+err.Error(), "repair the store; the balancer tries again by itself"
	}
	if left == 0 {
		d.stalls.Set(stall.Memory)
	} else {
		d.stalls.Set(stall.Memory, s)
	}
}

// rotate runs one round, and returns how many tasks are still left out.
func (d *Dispatcher) rotate(ctx context.Context) (left int, err error) {
	if err := d.rotation.adopting.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	defer d.rotation.adopting.Release(1)
	d.mu.Lock()
	round, journals := d.state.BeginRound(d.now()), slices.Sorted(maps.Keys(d.homes.loaded))
	l, since := loading{}, d.writeFailures()
	d.mu.Unlock()
	for i := 0; i < len(journals) && err == nil; i++ {
		_, _, err = d.addJournal(ctx, round, journals[i], &l)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// After a failed write, the store may lack what a task in the reserve seems to have saved.
	if err == nil && !d.phase.closed && since >= 0 && since == d.writeFailures() {
		round.Rotate(d.now())
		d.settle()
	}
	round.End()
	return d.state.LeftOut(), err
}

// recallLeftOut brings a task into memory if an adoption has left it out. departures is the state's
// number from before the task was found to be neither warm nor cold. Unless the task is absent, the
// caller must look for it again.
func (d *Dispatcher) recallLeftOut(ctx context.Context, id string, departures uint32, hold time.Duration) (absent bool, err error) {
	r, err := d.get(ctx, id)
	if err != nil || r == nil || r.State.Terminal() || r.State == task.Running || r.Unnumbered() {
		return true, err
	}
	page := []task.Record{*r}
	waits.MarkAbandoned(ctx, holder{d}, page)
	r = &page[0]
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.phase.closed:
		return true, &StoreError{ErrClosed}
	case !d.homes.loaded[r.Journal.ID] || d.state.Leftovers().Has(id):
		return true, nil
	case d.health.err != nil:
		return true, &StoreError{d.health.err}
	case d.state.Departures(id) != departures:
		return false, nil
	}
	d.prepare(r, &loading{})
	d.state.RecallLeftOut(d.now(), r, hold)
	d.settle()
	return false, nil
}
