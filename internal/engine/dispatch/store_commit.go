package dispatch

import (
	"cmp"
	"context"
	"errors"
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
	refused     map[string]error      // refused changes by Change.Key, with the reason
	refusedRefs map[balance.Ref]error // the same for tasks; a repeat of a refused one has its ID, and may be stored
	undeletable map[string]struct{}   // IDs of tasks that the store refused to delete
	swaps       swaps
	// checks makes the write happen also without changes.
	checks bool
}

// ack acknowledges a result: the worker need not keep it any more.
type ack struct {
	ses    *session
	taskID string
	token  uint64
	bytes  int
	stale  *staleSave // if set, this is sent in place of the token
}

// The pause before the store is tried again: the first one and the longest one.
const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = 2 * time.Second
)

// await waits until the group is written. It returns a *StoreError if the write failed,
// or ctx's error if ctx ends first.
func (g *group) await(ctx context.Context) error {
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
		case <-d.committer.dirty:
		case <-check.C:
			checks = true
		case <-retry.C:
		case <-d.committer.stop:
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
			holder{d}.Resolve(d.waits.Written(changes))
			d.follows.written(changes, at)
			d.findCallbacks()
			d.recountIfAsked()
			d.moveHomesIfAsked()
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
	d.committer.halt()
}

// commit writes the open group and carries out its effects. Without changes, it tests the store
// if checks is set or the store has failed. It returns the changes that are on disk,
// and the time before which there are no others.
func (d *Dispatcher) commit(changes []task.Change, checks bool) (_ []task.Change, at time.Time, _ error) {
	d.mu.Lock()
	if d.committer.stopped {
		d.mu.Unlock()
		return changes, at, nil
	}
	now := d.state.Clock.At(d.now())
	g := d.committer.next
	d.committer.next = nil
	d.committer.extra = d.state.Marks.Take(d.committer.extra)
	extra := len(d.committer.extra)
	changes = append(changes, d.committer.extra...)
	changes = d.state.Writes.Changes(changes)
	d.homes.addressCallbacks(changes)
	d.alerts.addMarks(changes)
	notes := d.takeOutput(changes)
	needsProof := d.health.err != nil || g != nil && g.checks
	writes := len(changes) > 0 || notes != nil || needsProof
	if g == nil && !writes && !checks {
		d.mu.Unlock()
		return changes, now, nil
	}
	if g == nil {
		g = &group{done: make(chan struct{})}
	}
	g.swaps.attach(changes)
	d.committer.writing = g
	d.beginPage(g)
	d.mu.Unlock()
	var verdicts []task.Verdict
	var err error
	if writes {
		verdicts, err = d.committer.writeWithOutput(changes, notes)
	} else if checks {
		err = d.committer.writer.checkIdle(d.committer.ctx, d.opt.InspectStore)
	}
	d.committer.page.await()
	defer d.committer.page.drop()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.committer.writing = nil; d.committer.stopped { // Close no longer waits
		return changes[:0], at, nil
	}
	d.committer.replaced.note(changes)
	d.health.postponed.rejoin(g)
	if err != nil {
		d.committer.unsure.add(changes)
		d.writeFailed(g, task.NewSeqs(changes), err)
		return changes, at, err
	}
	d.committer.extra = slices.Delete(d.committer.extra, 0, extra)
	d.revokeSuccessors(changes, verdicts)
	for i, v := range verdicts {
		if v.Code == task.Postponed {
			d.postpone(&changes[i], i-extra, v)
			changes[i], now = task.Change{}, time.Time{} // followers still lack a change before now
		} else if v.Code != task.Stored {
			d.changeRefused(g, &changes[i], i-extra, v)
			changes[i].Callback = nil
			if d.committer.unrecorded[changes[i].Key()] == nil { // else the task has its outcome all the same
				changes[i] = task.Change{}
			}
		}
	}
	d.handOverOutcomes(changes)
	d.health.postponed.withhold(g)
	d.writeSucceeded(g)
	if d.trails != nil {
		d.endColdTrails(changes)
	}
	d.addCallbacks(changes)
	d.committer.markUsedBlobs(changes)
	d.alerts.written()
	return changes, now, nil
}

// writeSucceeded carries out the effects of a written group. The caller holds d.mu.
func (d *Dispatcher) writeSucceeded(g *group) {
	now := d.now()
	for i := range g.effects {
		d.applyEffect(&g.effects[i])
	}
	for _, a := range g.acks {
		if a.stale != nil {
			a.stale.send(a.ses)
			continue
		}
		a.ses.pendingAcks = append(a.ses.pendingAcks, a.token)
		a.ses.pendingAckBytes += a.bytes
	}
	for _, a := range g.acks {
		a.ses.putAllAcked()
	}
	d.state.Writes.Written(now)
	close(g.done)
	if d.health.err != nil {
		d.log.Info("the store works again", "store", d.opt.StoreName)
		d.health.err = nil
		d.opt.OnStore(nil)
	}
	if (d.state.Writes.TakeMissing() || d.health.reload) && d.shared() {
		d.health.reload = false
		d.homes.closeAll()
		d.opt.Peers.Reload()
	}
	d.checkFull()
	d.settle()
}

// checkFull checks whether the store accepts new tasks, and results. The caller holds d.mu.
func (d *Dispatcher) checkFull() {
	was := d.health.full
	d.health.full = cmp.Or(d.opt.StoreFull(), d.health.postponed.why)
	if d.health.notAssigning() != nil {
		d.state.Writes.StoreDown()
	} else {
		d.state.Writes.StoreUp(d.now())
	}
	switch {
	case d.health.full != nil:
		if errors.Is(d.health.full, task.ErrDiskFull) && !errors.Is(was, task.ErrDiskFull) {
			d.log.Error("the store has no room for results; durable tasks are refused and not given out until it has", "store", d.opt.StoreName, "error", d.health.full)
		} else if was == nil {
			d.log.Error("the store takes no new task; those that it has go on", "store", d.opt.StoreName, "error", d.health.full)
		}
		d.opt.OnStore(d.health.full)
	case was != nil:
		d.log.Info("the store takes new tasks again", "store", d.opt.StoreName)
		d.opt.OnStore(nil)
	}
}

// writeFailed handles a failed write. It undoes new tasks and assignments, which no client
// or worker has seen yet, and keeps the rest for the next write: results are neither lost
// nor acknowledged. In a shared store it also undoes retries, which the client may repeat at
// another balancer. The caller holds d.mu.
func (d *Dispatcher) writeFailed(g *group, seqs map[string]uint64, err error) {
	if d.health.err == nil {
		if !errors.Is(err, task.ErrFenced) { // else the balancer ends, and its owner logs why
			d.log.Error("the store fails; durable tasks are refused and not given out until it works again", "store", d.opt.StoreName, "error", err)
		}
		d.opt.OnStore(err)
	}
	d.health.err = err
	d.health.failures++
	now := d.now()
	d.state.Writes.StoreDown()
	failed := []*group{g}
	if d.committer.next != nil { // changes that arrived during the write fail too
		failed = append(failed, d.committer.next)
	}
	d.committer.next = nil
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
	unrevived := d.shared() && d.state.Writes.Unrevive(now)
	refused := d.state.Writes.Unwritten(now)
	if d.shared() {
		d.health.reload = d.health.reload || unrevived || len(refused) > 0
	} else {
		for _, id := range refused {
			d.committer.add(task.Change{Forget: id, Unfinished: true, Seq: seqs[id], Swap: g.swaps.reverse(id)})
		}
	}
	if len(failed) > 1 {
		if d.state.Writes.Changes(nil); d.shared() {
			d.state.Writes.Unrevive(now)
		}
		d.state.Writes.Unwritten(now) // these were never written: there is nothing to delete
	}
	next.effects = slices.DeleteFunc(next.effects, func(e balance.Effect) bool {
		return e.Kind == balance.Finish && !d.state.Live(e.Ref)
	})
	for _, f := range failed {
		f.err = err
		close(f.done)
	}
	if len(next.effects)+len(next.acks) > 0 || d.state.Writes.Pending() { // else settle would end the pause before the retry
		d.committer.next = next // the retry writes it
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
