package dispatch

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// A drain starts no task, and may last long. So a draining balancer gives away each home in which
// nothing runs, with its tasks. One in which something runs must stay: only this balancer can count that.

// maxHandedOver is how many tasks one hand-over moves, since all writes wait for it. A home with more stays.
const maxHandedOver = 20_000

// MoveHomes moves the homes of functions, with all their tasks that this balancer holds, to a node journal
// without a holder. It returns their journals afterwards. After an error they may have moved, and the
// call can be repeated.
type MoveHomes func(ctx context.Context, functions []string) (journals map[string]uint32, _ error)

// homeMove is a call of HandOverHomes that waits for the committer.
type homeMove struct {
	functions []string
	tasks     int // how many they have
	move      MoveHomes
	done      chan error // has room for the result
}

// HandOverHomes gives away those homes of a draining balancer in which nothing runs, and returns their
// functions. After an error, these homes accept no tasks until a later call succeeds. Only one goroutine
// may call it.
func (d *Dispatcher) HandOverHomes(ctx context.Context, move MoveHomes) (functions []string, _ error) {
	d.mu.Lock()
	functions, tasks := d.idleHomes()
	if len(functions) == 0 {
		d.mu.Unlock()
		return nil, nil
	}
	d.homes.beginLeaving(functions)
	d.settle()
	accepted := d.committer.join() // the tasks that they have accepted so far
	d.mu.Unlock()
	if err := accepted.await(ctx); err != nil {
		return nil, err
	}
	h := &homeMove{functions, tasks, move, make(chan error, 1)}
	d.mu.Lock()
	d.committer.homeMove = h
	written := d.committer.join()
	d.mu.Unlock()
	if err := written.await(ctx); err != nil {
		return nil, err
	}
	select {
	case err := <-h.done:
		return functions, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// idleHomes returns the functions for the next hand-over, and the number of their tasks. After a timeout these are
// fewer, down to one home, which moves as a whole or not at all. The caller holds d.mu.
func (d *Dispatcher) idleHomes() (functions []string, total int) {
	if !d.phase.draining || d.opt.Cold == nil || d.storeProblem() != nil { // the move needs the tables of cold tasks
		return nil, 0
	}
	homes, room := d.Homes(), d.committer.handOver.Get()
	for _, name := range slices.Sorted(maps.Keys(homes)) {
		tasks, _ := d.state.Presence(name)
		// The marks that overtake cold tasks under keep-latest hold only in their node journal.
		needsItsJournal := d.state.KeepLatest.MustStore(name) && d.homes.departures[name] != leaving
		movable := d.homes.mayLeave(name) && !d.state.Busy(name) && !needsItsJournal
		fits := total+tasks <= room || len(functions) == 0 && tasks <= maxHandedOver
		if movable && fits {
			functions, total = append(functions, name), total+tasks
		}
	}
	return functions, total
}

// moveHomesIfAsked is called by the committer after each successful write. So no write can address a
// callback to a home that is moving.
func (d *Dispatcher) moveHomesIfAsked() {
	d.mu.Lock()
	h := d.committer.homeMove
	d.committer.homeMove = nil
	d.mu.Unlock()
	if h == nil {
		return
	}
	ctx, cancel := context.WithTimeout(d.reader.ctx, d.opt.StoreLimit)
	defer cancel()
	began := time.Now()
	journals, err := h.move(ctx, h.functions)
	d.committer.handOver.Note(h.tasks, time.Since(began), err)
	if err != nil {
		h.done <- &StoreError{err}
		return
	}
	_ = d.countShelves(ctx) // counts that are too high only show in the metrics of a balancer that stops
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dismissJoined(func(function string) bool { return slices.Contains(h.functions, function) })
	// Calls have gone on during the move. Those that have changed a moved task must ask its next holder.
	for id, function := range d.state.Disown(d.now(), h.functions) {
		d.committer.join().refuse(id, &StoreError{&NotHeldError{Journal: journals[function]}})
	}
	d.homes.left(h.functions, journals)
	d.settle()
	h.done <- nil
}

// movedAway returns the error for a change that the group has not written, because its task went to another
// balancer; otherwise nil.
func (g *group) movedAway(id string) error {
	err := g.refusal(id)
	if _, moved := errors.AsType[*NotHeldError](err); moved {
		return err
	}
	return nil
}

// departure is how far a home has come in a hand-over.
type departure uint8

const (
	staying departure = iota
	leaving           // it accepts and starts nothing, and the store may have moved it
	gone
)

// mayLeave reports whether a function has a home here that has yet to be handed over.
func (h *homeTable) mayLeave(function string) bool {
	return h.all()[function].Here || h.departures[function] == leaving
}

func (h *homeTable) beginLeaving(functions []string) {
	for _, name := range functions {
		h.departures[name] = leaving
	}
	h.update()
}

// left records the node journals to which homes have moved.
func (h *homeTable) left(functions []string, journals map[string]uint32) {
	stored := maps.Clone(h.stored)
	maps.Copy(stored, journals)
	for _, name := range functions {
		h.departures[name] = gone
	}
	h.setStored(stored)
}
