package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// group collects all that waits for the same write to the store: effects are carried out
// and results acknowledged only after the write.
type group struct {
	effects     []balance.Effect // to carry out after the write
	acks        []ack            // to send after the write
	done        chan struct{}    // closed after the fields below are set
	err         error
	refused     map[string]error    // refused changes by Change.Key, with the reason
	undeletable map[string]struct{} // IDs of tasks that the store refused to delete
	swaps       swaps
}

// ack acknowledges a result: the worker need not keep it any more.
type ack struct {
	ses    *session
	taskID string
	token  uint64
	bytes  int
}

// The pause before the store is tried again: the first one and the longest one.
const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = 2 * time.Second
)

// join returns the group of the next write, and wakes the committer if the group is new.
// The caller holds d.mu.
func (d *Dispatcher) join() *group {
	if d.nextGroup == nil {
		d.nextGroup = &group{done: make(chan struct{})}
		if d.stopped { // the committer has stopped
			d.nextGroup.err = ErrClosed
			close(d.nextGroup.done)
		}
		select {
		case d.dirty <- struct{}{}:
		default:
		}
	}
	return d.nextGroup
}

// await waits until the group is written. It returns a *StoreError if the write failed,
// or ctx's error if ctx ends first.
func (d *Dispatcher) await(ctx context.Context, g *group) error {
	select {
	case <-g.done:
		if g.err != nil {
			return &StoreError{g.err}
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runCommitter writes one group at a time. Changes that arrive during a write share the
// next one; no write is delayed to collect more. If there is nothing to write, it tests
// the store from time to time.
func (d *Dispatcher) runCommitter() {
	var changes []task.Change
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	check := time.NewTicker(d.opt.StoreCheck)
	defer check.Stop()
	pause := firstRetry
	for stopping := false; ; {
		checks := false
		select {
		case <-d.dirty:
		case <-check.C:
			checks = true
		case <-retry.C:
		case <-d.stopCommit:
			stopping = true
		}
		runtime.Gosched() // lets goroutines that are about to join share the write
		var at time.Time
		var err error
		if changes, at, err = d.commit(changes[:0], checks); err != nil {
			retry.Reset(pause)
			pause = min(2*pause, lastRetry)
		} else {
			pause = firstRetry
			d.follows.written(changes, at)
			d.findCallbacks()
		}
		clear(changes)
		if stopping {
			d.stopCommitting()
			return
		}
	}
}

// stopCommitting fails the groups that were not written. After a restart the store has
// the state before them.
func (d *Dispatcher) stopCommitting() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped {
		return
	}
	d.stopped = true
	for _, g := range [...]*group{d.writing, d.nextGroup} {
		if g != nil {
			g.err = ErrClosed
			close(g.done)
		}
	}
}

// commit writes the open group and carries out its effects. Without changes, it writes
// only if checks is set or the store has failed. It returns the changes that are on disk,
// and the time before which there are no others.
func (d *Dispatcher) commit(changes []task.Change, checks bool) (_ []task.Change, at time.Time, _ error) {
	d.mu.Lock()
	if d.stopped {
		d.mu.Unlock()
		return changes, at, nil
	}
	now := d.state.Wall(d.now())
	g := d.nextGroup
	d.nextGroup = nil
	extra := len(d.extraChanges)
	changes = append(changes, d.extraChanges...)
	changes = d.state.Changes(changes)
	checks = checks || d.storeErr != nil
	if g == nil && len(changes) == 0 && !checks {
		d.mu.Unlock()
		return changes, now, nil
	}
	if g == nil {
		g = &group{done: make(chan struct{})}
	}
	g.swaps.attach(changes)
	d.writing = g
	d.mu.Unlock()
	var verdicts []task.Verdict
	var err error
	if len(changes) > 0 || checks {
		verdicts, err = d.write(changes)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writing = nil; d.stopped { // Close no longer waits
		return changes[:0], at, nil
	}
	d.postponed.rejoin(g)
	if err != nil {
		d.unsureCallbacks.add(changes)
		d.writeFailed(g, err)
		return changes, at, err
	}
	d.extraChanges = slices.Delete(d.extraChanges, 0, extra)
	for i, v := range verdicts {
		if v.Code == task.Postponed {
			d.postpone(&changes[i], i-extra, v)
			changes[i], now = task.Change{}, time.Time{} // followers still lack a change before now
		} else if v.Code != task.Stored {
			d.changeRefused(g, &changes[i], i-extra, v)
			changes[i].Callback = nil
			if d.unrecorded[changes[i].Key()] == nil { // else the task has its outcome all the same
				changes[i] = task.Change{}
			}
		}
	}
	d.postponed.withhold(g)
	d.writeSucceeded(g)
	d.addCallbacks(changes)
	return changes, now, nil
}

// writeBytes limits the payloads and results of one call of Store.Write, so that a slow
// store can write them within the time limit. Without it, a store that is slower than its
// tasks come in, or that was away for long, would fail each time that a large group is
// tried again.
const writeBytes = 16 << 20

// write writes the changes to the store, in parts if they are large.
func (d *Dispatcher) write(changes []task.Change) (verdicts []task.Verdict, err error) {
	for from := 0; ; {
		to, bytes := from, 0
		for ; to < len(changes) && (to == from || bytes < writeBytes); to++ {
			if r := changes[to].Record; r != nil {
				bytes += len(r.Payload) + len(r.Outcome.Result)
			}
			if r := changes[to].Callback; r != nil {
				bytes += len(r.Payload)
			}
		}
		some, err := d.writePart(changes[from:to])
		if err != nil {
			return nil, err
		}
		if some != nil && verdicts == nil {
			verdicts = make([]task.Verdict, len(changes))
		}
		copy(verdicts[min(from, len(verdicts)):], some)
		if from = to; from == len(changes) {
			return verdicts, nil
		}
	}
}

// writePart writes changes to the store, within the time limit.
func (d *Dispatcher) writePart(changes []task.Change) ([]task.Verdict, error) {
	ctx, cancel := context.WithTimeout(d.writeCtx, d.opt.StoreLimit)
	defer cancel()
	verdicts, err := d.opt.Store.Write(ctx, changes)
	if err == nil && verdicts != nil && len(verdicts) != len(changes) {
		err = fmt.Errorf("the store has %d verdicts on %d changes", len(verdicts), len(changes))
	}
	return verdicts, err
}

// writeSucceeded carries out the effects of a written group. The caller holds d.mu.
func (d *Dispatcher) writeSucceeded(g *group) {
	now := d.now()
	for i := range g.effects {
		d.applyEffect(&g.effects[i])
	}
	for _, a := range g.acks {
		a.ses.pendingAcks = append(a.ses.pendingAcks, a.token)
		a.ses.pendingAckBytes += a.bytes
	}
	for _, a := range g.acks {
		a.ses.putAllAcked()
	}
	d.state.Written(now)
	close(g.done)
	if d.storeErr != nil {
		d.log.Info("the store works again", "store", d.opt.StoreName)
		d.storeErr = nil
		d.opt.OnStore(nil)
	}
	if (d.state.TakeMissing() || d.reload) && d.opt.Reload != nil {
		d.reload = false
		d.opt.Reload()
	}
	d.checkFull()
	d.settle()
}

// checkFull checks whether the store accepts new tasks, and results. The caller holds d.mu.
func (d *Dispatcher) checkFull() {
	was := d.storeFull
	d.storeFull = cmp.Or(d.opt.StoreFull(), d.postponed.why)
	if d.notAssigning() != nil {
		d.state.StoreDown()
	} else {
		d.state.StoreUp(d.now())
	}
	switch {
	case d.storeFull != nil:
		if errors.Is(d.storeFull, task.ErrDiskFull) && !errors.Is(was, task.ErrDiskFull) {
			d.log.Error("the store has no room for results; durable tasks are refused and not given out until it has", "store", d.opt.StoreName, "error", d.storeFull)
		} else if was == nil {
			d.log.Error("the store takes no new task; those that it has go on", "store", d.opt.StoreName, "error", d.storeFull)
		}
		d.opt.OnStore(d.storeFull)
	case was != nil:
		d.log.Info("the store takes new tasks again", "store", d.opt.StoreName)
		d.opt.OnStore(nil)
	}
}

// writeFailed handles a failed write. It undoes new tasks and assignments, which no client
// or worker has seen yet, and keeps the rest for the next write: results are neither lost
// nor acknowledged. The caller holds d.mu.
func (d *Dispatcher) writeFailed(g *group, err error) {
	if d.storeErr == nil {
		if !errors.Is(err, task.ErrFenced) { // else the balancer ends, and its owner logs why
			d.log.Error("the store fails; durable tasks are refused and not given out until it works again", "store", d.opt.StoreName, "error", err)
		}
		d.opt.OnStore(err)
	}
	d.storeErr = err
	now := d.now()
	d.state.StoreDown()
	failed := []*group{g}
	if d.nextGroup != nil { // changes that arrived during the write fail too
		failed = append(failed, d.nextGroup)
	}
	d.nextGroup = nil
	next := &group{done: make(chan struct{})}
	for _, f := range slices.Backward(failed) {
		d.undo(now, f)
	}
	for _, f := range failed {
		for i := range f.effects {
			if f.effects[i].Kind != balance.Assign {
				next.effects = append(next.effects, f.effects[i])
			}
		}
		next.acks = append(next.acks, f.acks...)
	}
	refused := d.state.Unwritten(now)
	if d.opt.Reload != nil {
		d.reload = d.reload || len(refused) > 0
	} else {
		for _, id := range refused {
			d.extraChanges = append(d.extraChanges, task.Change{Forget: id, Unfinished: true, Swap: g.swaps.reverse(id)})
		}
	}
	if len(failed) > 1 {
		d.state.Changes(nil)
		d.state.Unwritten(now) // these were never written: there is nothing to delete
	}
	next.effects = slices.DeleteFunc(next.effects, func(e balance.Effect) bool {
		return e.Kind == balance.Finish && !d.state.Live(e.Ref)
	})
	for _, f := range failed {
		f.err = err
		close(f.done)
	}
	if len(next.effects)+len(next.acks) > 0 {
		d.nextGroup = next // the retry writes it
	}
	d.settle()
}

// undo takes back the assignments of a group, the latest first. None has been sent.
func (d *Dispatcher) undo(now time.Time, g *group) {
	for _, e := range slices.Backward(g.effects) {
		if e.Kind == balance.Assign {
			ses := e.Session.Owner.(*session)
			ses.unreserve()
			d.state.Unassign(now, e.Session, e.Token, 0)
		}
	}
}
