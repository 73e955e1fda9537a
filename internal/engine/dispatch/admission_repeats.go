package dispatch

import (
	"context"
	"errors"
	"sync"
	"time"

	"reparto/internal/core/task"
)

// findStored sets the results of the tasks whose IDs are stored already. It returns the repeats of
// unfinished tasks that it leaves to the state or to their write.
func (d *Dispatcher) findStored(ctx context.Context, batch []*Enqueuing) (unfinished []*Enqueuing) {
	if len(batch) == 0 {
		return nil
	}
	d.mu.Lock()
	failures := d.writeFailures()
	d.mu.Unlock()
	stored, err := d.loadRecords(ctx, batch)
	if err != nil && len(batch) > 1 && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) {
		for i := range batch { // perhaps only one can't be read
			unfinished = append(unfinished, d.findStored(ctx, batch[i:i+1])...)
		}
		return unfinished
	}
	for _, b := range batch {
		if b.Err = err; err != nil {
			continue
		}
		r := stored[b.Task.ID]
		if d.compare(b, r); r != nil && !r.State.Terminal() && !d.compareUnfinished(ctx, b, r, failures) && sameTask(r, &b.Task) {
			unfinished = append(unfinished, b)
		}
	}
	return unfinished
}

// compareUnfinished sets the result of a task that the state would take for a new one, though r has its
// ID, and reports whether it did. The write would find that too, but would take back the tasks behind
// it in a strict line. r was read after writeFailures returned since: if a write has failed meanwhile,
// it may be the rest of a refused task.
func (d *Dispatcher) compareUnfinished(ctx context.Context, b *Enqueuing, r *task.Record, since int) bool {
	d.mu.Lock()
	known := d.state.Knows(r.ID) && !d.state.MayHide(r.ID)
	doubtful, mayBeOwn := since < 0 || since != d.writeFailures(), d.state.Cold() > 0
	d.mu.Unlock()
	if known || doubtful {
		return false
	}
	if !sameTask(r, &b.Task) && b.Task.Fingerprint.Quick() { // see compareByHash
		b.Task.Fingerprint = b.Task.Content()
	}
	if !sameTask(r, &b.Task) {
		b.Err = ErrIDConflict
	} else if mayBeOwn {
		d.joinStored(ctx, b, r)
	}
	return !b.open()
}

// findConflicting sets the result of a task that was not accepted, if the store has
// one of the same ID.
func (d *Dispatcher) findConflicting(ctx context.Context, b *Enqueuing) {
	stored, err := d.loadRecords(ctx, []*Enqueuing{b})
	r := stored[b.Task.ID]
	switch {
	case err != nil:
		b.Err = err
	case r != nil && !r.State.Terminal() && sameTask(r, &b.Task): // another balancer holds it
		d.joinStored(ctx, b, r)
	case r != nil && r.State.Terminal():
		b.Err = nil
		if d.compare(b, r); b.Err == nil && !b.Existed {
			b.Err = ErrIDConflict
		}
	}
}

// joinStored sets the result of a task that is stored as r, without an outcome. If r was submitted, the
// state must see the repeat too: otherwise the task would still end when its first caller leaves.
func (d *Dispatcher) joinStored(ctx context.Context, b *Enqueuing, r *task.Record) {
	b.Err, b.Existed, b.State, b.RunAt = nil, true, r.State, time.Time{}
	if r.Waiting() {
		b.RunAt = r.Durable.RunAt
	} else if r.State == task.Scheduled && !r.AwaitsAnswer() {
		b.RunAt = r.Due
	}
	if r.Durable.Submitted && !b.Task.Durable.Submitted {
		b.Err = d.joinInState(ctx, &b.Task)
		b.Existed = b.Err == nil
	}
}

// confirmRepeats refuses the repeats and duplicates of stored tasks unless a write confirms what was read; see
// ConfirmReads. A task that has succeeded needs none, since it could start only after a confirmed write. g is the
// batch's own write, or nil if it has none.
func (d *Dispatcher) confirmRepeats(ctx context.Context, batch []Enqueuing, since ReadMark, g *group) {
	if !d.shared() {
		return
	}
	confirm := sync.OnceValue(func() error {
		if g == nil {
			return d.ConfirmReads(ctx, since)
		}
		return d.confirmReadsBy(ctx, since, g)
	})
	for i := range batch {
		b := &batch[i]
		joined := b.Err == nil && b.Existed && b.State != task.Succeeded
		if joined || b.First() != nil {
			b.Err = orError(confirm(), b.Err)
		}
	}
}

// joinInState repeats a task that may be cold, and waits for the write. It does nothing if
// the task has ended, or if another balancer holds it.
func (d *Dispatcher) joinInState(ctx context.Context, t *task.Task) error {
	_, held, err := d.lockTask(ctx, t.ID)
	if err != nil {
		return err
	}
	if held {
		_, _, err = d.state.Submit(d.now(), t)
	}
	if !held || err != nil {
		d.mu.Unlock()
		return err
	}
	d.settle()
	g := d.committer.join()
	d.mu.Unlock()
	if err := g.await(ctx); err != nil {
		return err
	}
	return g.movedAway(t.ID)
}

// sameTask reports whether the client has repeated the task of a record.
func sameTask(r *task.Record, t *task.Task) bool {
	return r.OwnID && r.Owner == t.Owner && r.Fingerprint.Matches(t.Fingerprint)
}

// compare sets the result of b from the stored task with the same ID; r is nil if there
// is none.
func (d *Dispatcher) compare(b *Enqueuing, r *task.Record) {
	switch {
	case r == nil || !r.State.Terminal(): // if it exists, the state or another balancer has it
	case d.lapsed(r):
		d.mu.Lock()
		if d.state.MayForget(b.Task.ID) {
			d.committer.add(task.Change{Forget: b.Task.ID})
		}
		d.mu.Unlock()
	case !sameTask(r, &b.Task):
		b.Err = ErrIDConflict
	default:
		b.Existed, b.State = true, r.State
	}
}

// A new task may have the ID of a stored one that is cold, or held by another balancer. Unless
// findStored has found that, it hides that one in the state until its write, even if their owners differ.

// lockUnhidden locks d.mu once the state hides no stored task of this ID. After an error, d.mu is not held.
func (d *Dispatcher) lockUnhidden(ctx context.Context, id string) error {
	for d.mu.Lock(); d.state.MayHide(id); d.mu.Lock() {
		d.mu.Unlock()
		stored, err := d.get(ctx, id)
		if err != nil {
			return err
		}
		if d.mu.Lock(); stored == nil || !d.state.MayHide(id) {
			break
		}
		g := d.committer.join()
		d.mu.Unlock()
		if err := g.await(ctx); err != nil {
			return err
		}
	}
	return nil
}
