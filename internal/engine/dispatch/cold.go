package dispatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/stall"
)

// ColdStore is the index of a Store that keeps cold tasks; see task.Cold. Both methods cover all
// journals that the balancer holds.
type ColdStore interface {
	// Shelves counts the cold tasks. Call it before the first page of a journal is loaded. It returns
	// task.ErrNoShelves while the store has no such index.
	Shelves(ctx context.Context) ([]task.ShelfCount, error)
	// ReadCold returns cold tasks with the same fields as Load.
	ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error)
}

const (
	// maxRecalls is after how many IDs a read takes no further request.
	maxRecalls = 2000
	// shelvesRetry is how often a store without the index is asked whether it has got one.
	shelvesRetry = time.Minute
)

// coldReader holds what waits for the one goroutine that reads cold tasks. Dispatcher.mu guards it.
type coldReader struct {
	wanted  chan struct{} // wakes runColdReader
	recalls []*recall
	// loading prepares the records.
	loading  loading
	enabled  bool
	triedAt  time.Time    // when Shelves last returned task.ErrNoShelves
	recounts []chan error // wait for the committer to call Shelves
	failures int          // failed writes since the start
}

// recall is a call that needs tasks in memory.
type recall struct {
	ids    []string
	done   chan struct{} // closed after the fields below are set
	absent map[string]bool
	err    error
}

func (c *coldReader) wake() { wake(c.wanted) }

// wake makes a receiver of ready look again.
func wake(ready chan<- struct{}) {
	select {
	case ready <- struct{}{}:
	default:
	}
}

// recall asks for those of the tasks that are cold.
func (c *coldReader) recall(ids ...string) *recall {
	r := &recall{ids: ids, done: make(chan struct{})}
	c.recalls = append(c.recalls, r)
	c.wake()
	return r
}

// takeRecalls returns the requests for the next read, and their IDs without repetitions.
func (c *coldReader) takeRecalls() (taken []*recall, ids []string) {
	seen := map[string]bool{}
	for len(c.recalls) > 0 && len(ids) < maxRecalls {
		r := c.recalls[0]
		c.recalls[0], c.recalls, taken = nil, c.recalls[1:], append(taken, r)
		for _, id := range r.ids {
			if !seen[id] {
				seen[id], ids = true, append(ids, id)
			}
		}
	}
	return taken, ids
}

func answerRecalls(all []*recall, absent map[string]bool, err error) {
	for _, r := range all {
		r.absent, r.err = absent, err
		close(r.done)
	}
}

// awaitRecall returns a *StoreError if the tasks could not be read, or ctx's error.
func (d *Dispatcher) awaitRecall(ctx context.Context, r *recall) error {
	select {
	case <-r.done:
		return r.err
	case <-d.phase.stop:
		return &StoreError{ErrClosed}
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lockTask finds a durable task without an outcome on disk, and reads it first if it is cold or
// left out. It returns with d.mu held, unless there is an error.
func (d *Dispatcher) lockTask(ctx context.Context, id string) (ref balance.Ref, held bool, err error) {
	for absent := false; ; {
		d.mu.Lock()
		cold, leftOut, departures := d.state.Cold() > 0, d.state.LeftOut() > 0, d.state.Departures(id)
		if ref, held = d.state.Find(id); held || absent || !cold && !leftOut {
			return ref, held, nil
		}
		var r *recall
		if cold {
			r = d.cold.recall(id)
		}
		d.mu.Unlock()
		if absent = true; cold {
			if err := d.awaitRecall(ctx, r); err != nil {
				return ref, false, err
			}
			absent = r.absent[id]
		}
		if absent && leftOut {
			if absent, err = d.recallLeftOut(ctx, id, departures); err != nil {
				return ref, false, err
			}
		}
	}
}

// Recall brings those of the tasks into memory that are cold, so that Holds and Watch find them for
// the next second. It does nothing if memory is short, or if the store can't be read.
func (d *Dispatcher) Recall(ctx context.Context, ids ...string) {
	d.mu.Lock()
	var missing []string
	if d.state.Cold() > 0 && d.state.Warm() < d.opt.Balance.MaxWarmTasks/2 {
		for _, id := range ids {
			if !d.state.Knows(id) {
				missing = append(missing, id)
			}
		}
	}
	if len(missing) == 0 {
		d.mu.Unlock()
		return
	}
	r := d.cold.recall(missing...)
	d.mu.Unlock()
	_ = d.awaitRecall(ctx, r) // the caller then finds the outcomes in the store
}

// runColdReader reads cold tasks until the Dispatcher is closed.
func (d *Dispatcher) runColdReader() {
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	for pause := firstRetry; ; {
		select {
		case <-d.phase.stop:
			return
		case <-d.cold.wanted:
		}
		g, err := d.readCold()
		if g != nil {
			_ = g.await(d.reader.ctx) // after a failed write nothing is read anyway
		}
		if err == nil || d.reader.ctx.Err() != nil {
			pause = firstRetry
			continue
		}
		if pause == firstRetry {
			d.log.Error("waiting tasks can't be read from the store; their functions wait until they can", "store", d.opt.StoreName, "error", err)
		}
		retry.Reset(pause)
		pause = min(2*pause, lastRetry)
		select {
		case <-d.phase.stop:
			return
		case <-retry.C:
		}
	}
}

// readCold does one read. It returns the write for which the next one should wait, or nil.
func (d *Dispatcher) readCold() (*group, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	recalls, ids := d.cold.takeRecalls()
	defer func() {
		if len(d.cold.recalls) > 0 || d.state.WantsCold() {
			d.cold.wake()
		}
	}()
	q := d.state.ColdQuery(ids)
	if q == nil { // with any recall, the reason is a failed write
		d.stalls.Set(stall.Backlog)
		answerRecalls(recalls, nil, &StoreError{d.health.err})
		return nil, nil
	}
	d.mu.Unlock()
	ctx, cancel := context.WithTimeout(d.reader.ctx, d.opt.ReadLimit)
	pages, err := d.opt.Cold.ReadCold(ctx, q)
	cancel()
	d.mu.Lock()
	if err == nil && d.phase.closed {
		err = ErrClosed
	}
	if err != nil {
		d.state.NotLoaded()
		d.stalls.Set(stall.Backlog, stall.Stall{
			Problem: "waiting tasks can't be read from the store: " + err.Error(), Remedy: "repair the store; the balancer tries again by itself",
		})
		answerRecalls(recalls, nil, &StoreError{err})
		return nil, err
	}
	d.stalls.Set(stall.Backlog)
	for _, page := range append(pages.Shelves, pages.ByWake, pages.ByID) {
		for i := range page {
			d.prepare(&page[i].Record, &d.cold.loading)
		}
	}
	now := d.now()
	loaded := d.state.Loaded(now, pages)
	answerRecalls(recalls, loaded.Absent, nil)
	if !loaded.Pause {
		d.settle()
		return nil, nil
	}
	d.state.Tick(now) // so that the write has what is due
	d.settle()
	return d.committer.join(), nil
}

// readShelves returns the counts of the cold tasks, and lets tasks become cold. It returns nil
// without an error if the store has no index for them.
func (d *Dispatcher) readShelves(ctx context.Context) ([]task.ShelfCount, error) {
	if d.opt.Cold == nil {
		return nil, nil
	}
	counts, err := d.opt.Cold.Shelves(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	if errors.Is(err, task.ErrNoShelves) {
		d.cold.triedAt = d.now()
		return nil, nil
	}
	if err != nil {
		return nil, &StoreError{err}
	}
	d.cold.enabled = true
	d.state.UseShelves()
	return counts, nil
}

// countShelves gives the state the counts of the store. No write may run meanwhile.
func (d *Dispatcher) countShelves(ctx context.Context) error {
	counts, err := d.readShelves(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && d.cold.enabled && !d.phase.closed {
		d.state.SetShelves(d.now(), counts)
		d.settle()
	}
	return err
}

// recount has the committer call countShelves after its next write, and returns where the result
// arrives. The caller holds d.mu.
func (d *Dispatcher) recount() <-chan error {
	done := make(chan error, 1)
	d.cold.recounts = append(d.cold.recounts, done)
	d.committer.join()
	return done
}

// recountIfAsked is called by the committer after each successful write.
func (d *Dispatcher) recountIfAsked() {
	if d.opt.Cold == nil {
		return
	}
	d.mu.Lock()
	asked := d.cold.recounts
	d.cold.recounts = nil
	retry := !d.cold.enabled && d.now().Sub(d.cold.triedAt) >= shelvesRetry
	if retry {
		d.cold.triedAt = d.now()
	}
	d.mu.Unlock()
	if len(asked) == 0 && !retry {
		return
	}
	ctx, cancel := context.WithTimeout(d.reader.ctx, d.opt.StoreLimit)
	defer cancel()
	err := d.countShelves(ctx)
	for _, done := range asked {
		done <- err
	}
}

// adoptShelves adds the cold tasks of a journal whose warm ones were adopted. It returns
// how many they are.
func (d *Dispatcher) adoptShelves(ctx context.Context) (tasks int, err error) {
	d.mu.Lock()
	if !d.cold.enabled {
		d.mu.Unlock()
		return 0, nil
	}
	before := d.state.Cold() + d.state.Warm()
	done := d.recount()
	d.mu.Unlock()
	select {
	case err = <-done:
	case <-d.phase.stop:
		err = ErrClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(d.state.Cold()+d.state.Warm()-before, 0), err
}

// coolLoaded writes the index entries of the tasks that a start has no room for. The committer does
// not run yet. After a failure the remaining tasks stay in memory.
func (d *Dispatcher) coolLoaded() {
	d.mu.Lock()
	writes := d.cold.enabled && d.health.err == nil && d.state.Changed()
	d.mu.Unlock()
	if writes {
		_, _, _ = d.commit(nil, false) // it has logged the error, and the committer tries again
	}
}

// startCold ends the load of a start: it adds the cold tasks, and starts to read them.
func (d *Dispatcher) startCold(l *loading) error {
	if d.opt.Cold == nil {
		return nil
	}
	if err := d.countShelves(d.reader.ctx); err != nil {
		return fmt.Errorf("load: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.tasks = d.state.Cold() + d.state.Warm(); d.health.err != nil {
		d.recount() // it is not known which entries the failed write has stored
	}
	d.reader.goroutines.Go(d.runColdReader)
	return nil
}

// endColdTrails drops the traces of tasks that a write has made cold. They begin again with the next
// assignment; see traceFetched. The caller holds d.mu.
func (d *Dispatcher) endColdTrails(changes []task.Change) {
	for i := range changes {
		if c := &changes[i]; c.Cold != nil && !d.state.Knows(c.Record.ID) {
			delete(d.trails.byTask, c.Record.ID)
		}
	}
}

// writeFailures returns a number that differs after any failed write; -1 if the last one has failed.
// The caller holds d.mu.
func (d *Dispatcher) writeFailures() int {
	if d.health.err != nil {
		return -1
	}
	return d.cold.failures
}

// joinCold sets the result of a task that a client repeats, if the state would take it for a new one
// because it may be cold. r was read after writeFailures returned since: if a write has failed
// meanwhile, it may be the rest of a refused task.
func (d *Dispatcher) joinCold(b *Enqueuing, r *task.Record, since int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.state.Cold() == 0 || d.state.Knows(r.ID) || since < 0 || since != d.writeFailures() {
		return false
	}
	b.join(r)
	return true
}
