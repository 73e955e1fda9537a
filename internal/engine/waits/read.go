package waits

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

// A sweep reads the dependencies again that the watcher does not poll. The pause before the next one
// is idleToBusy times as long as it took, so that many waits use little processor time. It is at least
// sharedPause, or lonePause if the store is not shared and works.
const (
	idleToBusy  = 20
	sharedPause = time.Second
	lonePause   = 10 * time.Second
)

const (
	readStep  = 1000    // tasks in one read
	readBytes = 8 << 20 // of notes in one read, unless it is for one task
	maxGets   = 16      // results that are read at a time
)

// Run reads notes and dependencies until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	r := reading{Tracker: t, failureLog: rate.Sometimes{Interval: lonePause}}
	timer := time.NewTimer(sharedPause)
	defer timer.Stop()
	for rested := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-t.ready:
			r.readDue(ctx)
		case <-t.turn:
			r.copyInTurn(ctx)
		case <-timer.C:
			pause := sharedPause
			if r.failed || t.watcher != nil || time.Since(rested) >= lonePause {
				pause = max(pause, idleToBusy*r.sweep(ctx))
				rested = time.Now()
			}
			timer.Reset(pause)
		}
	}
}

// AwaitTurn is for a caller that is about to add tasks, and could add them faster than they are read. If at least so
// many reads are queued, it blocks until the next round has begun or ctx ends.
func (t *Tracker) AwaitTurn(ctx context.Context, queued int) {
	t.mu.Lock()
	if len(t.unread)+len(t.due) < queued {
		t.mu.Unlock()
		return
	}
	if t.taken == nil {
		t.taken = make(chan struct{})
	}
	taken := t.taken
	t.mu.Unlock()
	loop.Wake(t.ready)
	select {
	case <-taken:
	case <-ctx.Done():
	}
}

// reading is the state of Run.
type reading struct {
	*Tracker
	failed bool          // a read has failed since the last sweep began
	again  []*waiter     // their notes could not be read
	missed []*dependency // could not be read when they were due

	failureLog rate.Sometimes
}

// sweep repeats the reads that have failed, and reads the dependencies. Urgent reads go on
// meanwhile. It returns how long its successful reads took.
func (r *reading) sweep(ctx context.Context) (busy time.Duration) {
	began := time.Now()
	r.mu.Lock()
	r.unread, r.again, r.failed = append(r.unread, r.again...), nil, false
	for _, d := range r.missed {
		if d.foreign != nil {
			r.readSoon(d)
		}
	}
	r.missed = nil
	all := slices.DeleteFunc(slices.Collect(maps.Values(r.dependencies)), func(d *dependency) bool { return d.foreign != nil })
	r.mu.Unlock()
	busy = time.Since(began)
	r.readDue(ctx)
	for part := range slices.Chunk(all, readStep) {
		if began = time.Now(); len(inParts(ctx, r, part, r.readDependencies)) == 0 {
			busy += watch.Busy(began, len(part))
		}
		r.readDue(ctx)
	}
	if !r.failed {
		r.problems.Set(problem.Dependencies)
	}
	return busy
}

// readDue reads the notes and the dependencies that are due now.
func (r *reading) readDue(ctx context.Context) {
	r.mu.Lock()
	unread := r.unread
	r.unread = nil
	r.mu.Unlock()
	for len(unread) > 0 {
		n := 0
		for bytes := 0; n < min(len(unread), readStep) && bytes < readBytes; n++ {
			bytes += unread[n].After.Bytes + unread[n].After.Open*task.DependencyBytes
		}
		r.again, unread = append(r.again, inParts(ctx, r, unread[:n], r.readNotes)...), unread[n:]
	}
	r.mu.Lock()
	due := r.due
	for _, d := range due {
		d.due = false
	}
	r.due = nil
	if r.taken != nil {
		close(r.taken)
		r.taken = nil
	}
	r.mu.Unlock()
	for part := range slices.Chunk(due, readStep) {
		r.missed = append(r.missed, inParts(ctx, r, part, r.readDependencies)...)
	}
}

// maxFailures is how many reads inParts lets fail: enough to isolate two among readStep tasks.
const maxFailures = 22

// inParts calls read for all items. One damaged task fails the whole read, so it then reads the
// halves. It returns the items that were not read.
func inParts[T any](ctx context.Context, r *reading, items []T, read func(context.Context, []T) error) (unread []T) {
	failures := 0
	for parts := [][]T{items}; len(parts) > 0; parts = parts[1:] {
		part := parts[0]
		if failures >= maxFailures || ctx.Err() != nil {
			unread = append(unread, part...)
			continue
		}
		err := read(ctx, part)
		if err == nil {
			continue
		}
		r.fail(ctx, err)
		if failures++; errors.Is(err, context.DeadlineExceeded) {
			failures = maxFailures
		}
		if half := len(part) / 2; half > 0 {
			parts = append(parts, part[:half], part[half:])
		} else {
			unread = append(unread, part...)
		}
	}
	return unread
}

func (r *reading) fail(ctx context.Context, err error) {
	r.problems.Set(problem.Dependencies, problem.Fact{Details: problem.Details("error", err)})
	r.failed = true
	if ctx.Err() == nil {
		r.failureLog.Do(func() {
			r.log.Warn("the dependencies of waiting tasks can't be read; the balancer tries again", "error", err)
		})
	}
}

// readNotes subscribes tasks to the dependencies that their notes show as open.
func (r *reading) readNotes(ctx context.Context, waiters []*waiter) error {
	r.mu.Lock()
	waiters = slices.DeleteFunc(slices.Clone(waiters), func(w *waiter) bool { return r.waiters[w.key()] != w || w.open != nil })
	r.mu.Unlock()
	waiters, err := r.readSaves(ctx, waiters)
	if err != nil {
		return err
	}
	ids := make([]string, len(waiters))
	for i, w := range waiters {
		ids[i] = w.ID
	}
	notes, err := r.holder.Notes(ctx, task.DependencyNotes(ids...))
	if err != nil {
		return err
	}
	for _, w := range waiters {
		inputs, err := task.ParseInputs(notes[w.ID], w.After.Count)
		if err != nil {
			r.holder.FailDamaged(w.Key, err)
			continue
		}
		open := make([]string, len(inputs))
		for i := range inputs {
			if inputs[i].State == task.None {
				open[i] = inputs[i].TaskID
			}
		}
		r.mu.Lock()
		if r.waiters[w.key()] == w {
			r.subscribe(w, open)
		}
		r.mu.Unlock()
	}
	return nil
}

// readDependencies resolves those of the dependencies that have ended, and watches those of other
// balancers.
func (r *reading) readDependencies(ctx context.Context, all []*dependency) error {
	r.mu.Lock()
	all = slices.DeleteFunc(slices.Clone(all), func(d *dependency) bool { return d.live == 0 })
	r.reads++
	read := r.reads
	r.mu.Unlock()
	ids := make([]string, len(all))
	for i, d := range all {
		ids[i] = d.id
	}
	seen, err := r.holder.Look(ctx, ids)
	if err != nil {
		return err
	}
	var resolved []Resolution
	var succeeded []*dependency // tasks still wait for their results
	var budget CopyBudget
	r.mu.Lock()
	for i, d := range all {
		s := seen[i]
		if d.live == 0 {
			continue
		}
		f := s.finding(read)
		if resolved = r.end(resolved, d, f, &budget); d.live > 0 && !d.uncopied && f.outcome != nil && f.outcome.State == task.Succeeded {
			succeeded = append(succeeded, d)
		}
		r.watch(d, s.Stored)
		d.markEarly(s)
	}
	r.mu.Unlock()
	r.resolve(resolved)
	if err := r.readResults(ctx, succeeded, read, &budget); err != nil {
		r.fail(ctx, err) // smaller parts would not help
	}
	return nil
}

// watch leaves d to the watcher while another balancer holds it. The caller holds t.mu.
func (t *Tracker) watch(d *dependency, stored *task.Record) {
	if t.watcher == nil || d.live == 0 || stored == nil || !t.watcher.Foreign(stored) {
		d.foreign.Stop()
		d.foreign = nil
	} else if d.foreign == nil {
		owner, enqueued := stored.Owner, stored.Enqueued
		var life atomic.Int32
		life.Store(stored.Run().Life.Number)
		d.foreign = t.watcher.Subscribe(d.id, stored, watch.Background, func(e watch.Event) {
			if !e.Unfinished() || e.Record.Owner != owner || !e.Record.Enqueued.Equal(enqueued) { // its ID may be used again
				t.Recheck([]string{d.id})
			} else if present := e.Record.Run().Life.Number; life.Swap(present) != present {
				t.Recheck([]string{d.id})
			}
		})
	}
}

func (r *reading) resolve(resolved []Resolution) {
	if len(resolved) > 0 {
		r.holder.Resolve(resolved)
	}
}

// readResults resolves dependencies that have succeeded. It returns the last error.
func (r *reading) readResults(ctx context.Context, all []*dependency, read uint64, budget *CopyBudget) (failed error) {
	for part := range slices.Chunk(all, maxGets) {
		if budget.Spent() {
			r.mu.Lock()
			for _, d := range part {
				r.copyLater(d)
			}
			r.mu.Unlock()
			loop.Wake(r.turn) // the write of the copies so far may be over
			continue
		}
		records, errs := make([]*task.Record, len(part)), make([]error, len(part))
		var getting sync.WaitGroup
		for i, d := range part {
			getting.Go(func() { records[i], errs[i] = r.holder.Get(ctx, d.id) })
		}
		getting.Wait()
		var resolved []Resolution
		r.mu.Lock()
		for i, d := range part {
			switch got := records[i]; {
			case errs[i] != nil:
				failed = errs[i]
			case d.live == 0:
			case got == nil:
				resolved = r.end(resolved, d, finding{read: read, missing: true}, budget)
			case got.State.Terminal():
				resolved = r.end(resolved, d, finding{read: read, owner: got.Owner, outcome: got, whole: true}, budget)
			}
		}
		r.mu.Unlock()
		if r.resolve(resolved); ctx.Err() != nil || errors.Is(failed, context.DeadlineExceeded) {
			break
		}
	}
	return failed
}
