package dispatch

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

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

// lockTask finds a durable task without an outcome on disk, and reads it first if it is cold or
// left out. It returns with d.mu held, unless there is an error. A left-out task does not start
// within the time hold.
func (d *Dispatcher) lockTask(ctx context.Context, id string, hold time.Duration) (ref balance.Ref, held bool, err error) {
	for absent := false; ; {
		if err := d.lockUnhidden(ctx, id); err != nil {
			return ref, false, err
		}
		cold, leftOut, departures := d.state.Cold() > 0, d.state.LeftOut() > 0, d.state.Departures(id)
		if ref, held = d.state.Find(id); held || absent || !cold && !leftOut {
			return ref, held, nil
		}
		d.mu.Unlock()
		if absent = true; cold {
			missing, err := d.cold.recall(ctx, id)
			if err != nil {
				return ref, false, err
			}
			absent = missing[id]
		}
		if absent && leftOut {
			if absent, err = d.recallLeftOut(ctx, id, departures, hold); err != nil {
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
	d.mu.Unlock()
	for part := range slices.Chunk(missing, maxRecalls) {
		if _, err := d.cold.recall(ctx, part...); err != nil {
			return // the caller then finds the outcomes in the store
		}
	}
}

// coldState implements coldHolder.
type coldState struct{ d *Dispatcher }

func (h coldState) query(ids []string) (*task.ColdQuery, error) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if q := h.d.state.ColdQuery(ids); q != nil || len(ids) == 0 {
		return q, nil
	}
	return nil, &StoreError{h.d.health.err}
}

func (h coldState) readStarts(ctx context.Context, pages *task.ColdPages) error {
	h.d.mu.Lock()
	names := h.d.state.StartsToRead(pages)
	h.d.mu.Unlock()
	starts := make([]task.Start, len(names))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(h.d.opt.MaxReads)
	for i, name := range names {
		reads.Go(func() (err error) {
			starts[i], err = marks(h).start(ctx, name)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.d.state.StartsRead(names, starts)
	return nil
}

func (h coldState) notLoaded() {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.d.state.NotLoaded()
}

func (h coldState) loaded(pages *task.ColdPages) (absent map[string]bool, room *group) {
	d := h.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.phase.closed {
		d.state.NotLoaded()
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
	loaded := d.state.Loaded(now, pages)
	if loaded.Pause {
		d.state.Tick(now) // so that the write has what is due
		room = d.committer.join()
	}
	d.settle()
	return loaded.Absent, room
}

// maxNamedFunctions is how many functions without room get a stall each.
const maxNamedFunctions = 5

// reportRoom reports a stall while memory has no room for cold tasks that are due. Left-out tasks have
// such a stall already. The caller holds d.mu.
func (h coldState) reportRoom() {
	if h.d.state.LeftOut() > 0 {
		return
	}
	report := func(function, whose string) {
		h.d.stalls.Fail(stall.Stall{
			Kind: stall.Memory, Function: function, Problem: "memory has no room for stored tasks of " + whose + " that are due",
			Remedy: moreRoom, Patience: time.Second,
		}, "", time.Second)
	}
	names := h.d.state.LackingRoom()
	if len(names) > maxNamedFunctions {
		report("", fmt.Sprint(len(names), " functions"))
		return
	}
	for _, name := range names {
		report(name, "function "+name)
	}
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
