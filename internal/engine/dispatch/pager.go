package dispatch

import (
	"context"
	"slices"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// ColdStore is the index of a Store that keeps cold tasks; see task.Cold. Both methods cover all
// node journals that the balancer holds.
type ColdStore interface {
	// Shelves counts the cold tasks. Call it before the first page of a node journal is loaded.
	Shelves(ctx context.Context) ([]task.ShelfCount, error)
	// ReadCold returns cold tasks with the same fields as Load.
	ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error)
}

// lockTask finds a durable task without an outcome on disk, and reads it first if it is cold. It
// returns with d.mu held, unless there is an error.
func (d *Dispatcher) lockTask(ctx context.Context, id string) (ref balance.Ref, held bool, err error) {
	for absent := false; ; {
		if err := d.lockUnhidden(ctx, id); err != nil {
			return ref, false, err
		}
		if ref, held = d.state.Find(id); held || absent || d.state.Cold() == 0 {
			return ref, held, nil
		}
		d.mu.Unlock()
		missing, err := d.cold.recall(ctx, id)
		if err != nil {
			return ref, false, err
		}
		absent = missing[id]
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
	d.mu.Unlock()
	for part := range slices.Chunk(missing, min(d.cold.size.Get(), maxRecalls)) {
		if _, err := d.cold.recall(ctx, part...); err != nil {
			return // the caller then finds the outcomes in the store
		}
	}
}

// coldState implements coldHolder.
type coldState struct{ d *Dispatcher }

func (h coldState) query(ids []string, size int) (*task.ColdQuery, error) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.d.state.Pager.LimitReads(size)
	if q := h.d.state.Pager.Query(ids); q != nil || len(ids) == 0 {
		return q, nil
	}
	return nil, &StoreError{h.d.health.err}
}

func (h coldState) lookUpStarts(ctx context.Context, pages *task.ColdPages) (end func(), _ error) {
	var records []*task.Record
	for _, page := range append(slices.Clip(pages.Shelves), pages.ByWake, pages.ByID) {
		for i := range page {
			records = append(records, &page[i].Record)
		}
	}
	return marks(h).lookUpStarts(ctx, records)
}

func (h coldState) notLoaded() {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.d.state.Pager.NotLoaded()
}

func (h coldState) loaded(pages *task.ColdPages) (absent map[string]bool, room *group) {
	d := h.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.phase.closed {
		d.state.Pager.NotLoaded()
		return nil, nil
	}
	var l loading
	for _, page := range append(pages.Shelves, pages.ByWake, pages.ByID) {
		for i := range page {
			d.prepare(&page[i].Record, &l)
			d.homes.await(page[i].Journal.ID)
		}
	}
	now := d.now()
	loaded := d.state.Pager.Loaded(now, pages)
	if loaded.Pause {
		d.state.Tick(now) // so that the write has what is due
		room = d.committer.join()
	}
	d.settle()
	return loaded.Absent, room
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
	return d.health.failures
}
