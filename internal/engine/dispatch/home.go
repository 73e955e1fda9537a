package dispatch

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// In a shared store, all tasks of a function with cluster-wide limits are in one journal, the
// function's home. So one Dispatcher holds them all, and its limits are exact. The Dispatcher
// refuses tasks whose home it does not hold; package home takes them there.

// ErrNotHome refuses a task because this balancer does not hold the home of its function, or
// is still loading it.
var ErrNotHome = errors.New("the home of the function is not at this balancer")

// Home says where the tasks of a function belong.
type Home struct {
	// Journal is 0 if the function has yet to get a home, and in a store for one balancer.
	Journal uint32
	// Here means that this balancer accepts the tasks.
	Here bool
	// Needed means that the limits in force here call for a home.
	Needed bool
}

// homes is guarded by Dispatcher.mu, except where a field says otherwise.
type homes struct {
	stored  map[string]uint32 // the journal of each function
	needed  map[string]bool
	loaded  map[uint32]bool // the journals that this balancer holds, and whether it has all their tasks
	reloads int             // how often the journals had to be loaded again
	// table follows from the fields above. It is replaced, not modified, and may be read without
	// the lock.
	table   atomic.Pointer[map[string]Home]
	changed chan struct{} // see HomesChanged
}

func newHomes() homes {
	return homes{needed: map[string]bool{}, loaded: map[uint32]bool{}, changed: make(chan struct{}, 1)}
}

// Homes returns the functions that have or need a home. The caller must not modify the map.
func (d *Dispatcher) Homes() map[string]Home {
	if table := d.homes.table.Load(); table != nil {
		return *table
	}
	return nil
}

// HomesChanged returns a channel that receives when the result of Homes has changed. Only one
// goroutine may receive from it.
func (d *Dispatcher) HomesChanged() <-chan struct{} { return d.homes.changed }

// SetHomes replaces the journal of each function that has a home. The caller must not modify the
// map afterwards.
func (d *Dispatcher) SetHomes(stored map[string]uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.homes.stored = stored
	d.applyHomes()
	d.settle()
}

// SetJournals names the journals whose tasks Open has loaded.
func (d *Dispatcher) SetJournals(held []task.Journal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, j := range held {
		d.homes.loaded[j.ID] = true
	}
	d.applyHomes()
	d.settle()
}

// Presence returns how many unfinished tasks and how many workers a function has here.
func (d *Dispatcher) Presence(function string) (tasks, workers int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Presence(function)
}

// needHome notes the limits of a function. With a store for one balancer, only lines need a home:
// they take only durable tasks. The caller holds d.mu and must settle.
func (d *Dispatcher) needHome(name string, l *task.FunctionLimits) {
	needed := d.shared() && l.ClusterWide() || d.opt.Store != nil && l.Lined()
	if needed == d.homes.needed[name] {
		return
	}
	if d.homes.needed[name] = true; !needed {
		delete(d.homes.needed, name)
	}
	d.applyHomes()
}

// applyHomes replaces the table. A function whose home is being loaded assigns nothing: a task
// that runs, or is first in its line, may be on a later page. The caller holds d.mu and must settle.
func (d *Dispatcher) applyHomes() {
	h, was := &d.homes, d.Homes()
	table := make(map[string]Home, len(h.needed))
	for name := range h.needed {
		table[name] = Home{Here: !d.shared(), Needed: true}
	}
	for name, journal := range h.stored {
		table[name] = Home{Journal: journal, Here: h.loaded[journal], Needed: h.needed[name]}
	}
	now := d.now()
	for name := range was {
		if h.stored[name] == 0 {
			d.state.SetLoading(now, name, false)
		}
	}
	for name, journal := range h.stored {
		loaded, held := h.loaded[journal]
		d.state.SetLoading(now, name, held && !loaded)
	}
	if maps.Equal(table, was) {
		return
	}
	h.table.Store(&table)
	loop.Wake(h.changed)
}

// beginLoading closes the homes in a journal until the returned function is called, when all its
// tasks are in the state. The caller of beginLoading holds d.mu; that of loaded does not.
func (d *Dispatcher) beginLoading(journal uint32) (loaded func()) {
	reloads := d.homes.reloads
	d.homes.loaded[journal] = false
	d.applyHomes()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.homes.loaded[journal] = d.homes.reloads == reloads
		d.applyHomes()
		d.settle()
	}
}

// reload calls Peers.Reload. It closes all homes first, so that no new task overtakes one that
// is only in the store. The caller holds d.mu and must settle.
func (d *Dispatcher) reload() {
	d.homes.reloads++
	for journal := range d.homes.loaded {
		d.homes.loaded[journal] = false
	}
	d.applyHomes()
	d.opt.Peers.Reload()
}

// submitDurable passes a durable task to the state, unless it belongs elsewhere. The caller holds
// d.mu.
func (d *Dispatcher) submitDurable(now time.Time, t *task.Task) (balance.Ref, error) {
	switch home, has := d.Homes()[t.Function]; {
	case has && !home.Here:
		return balance.Ref{}, ErrNotHome
	case home.Journal != 0 && !d.phase.closed:
		return d.state.SubmitToHome(now, t, home.Journal)
	}
	return d.state.Submit(now, t)
}

// addressCallbacks puts the callbacks among the changes into the journals of their homes. The
// caller holds d.mu.
func (d *Dispatcher) addressCallbacks(changes []task.Change) {
	table := d.Homes()
	for i := 0; len(table) > 0 && i < len(changes); i++ {
		c := changes[i].Callback
		if c == nil || table[c.Function].Journal == 0 {
			continue
		}
		home := table[c.Function]
		if c.Journal.ID = home.Journal; !home.Here {
			c.Seq = 0
		}
	}
}

// setAside reports whether a stored task is an unnumbered callback, and then notes it for
// takeCallbacks. It can only be numbered once all other tasks are loaded.
func (l *loading) setAside(r task.Record) bool {
	if !r.Unnumbered() {
		return false
	}
	l.unnumbered = append(l.unnumbered, r.ID)
	return true
}

// takeCallbacks queues the callbacks that a load has set aside.
func (d *Dispatcher) takeCallbacks(ctx context.Context, l *loading) error {
	for _, id := range l.unnumbered {
		if err := d.TakeCallback(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// TakeCallback queues an unnumbered callback that the store has put into a loaded journal of this
// balancer. It does nothing if that is done already. The error is a *StoreError or ErrClosed.
func (d *Dispatcher) TakeCallback(ctx context.Context, id string) error {
	if d.Holds(id) { // before the read: else it could finish in between
		return nil
	}
	r, err := d.get(ctx, id)
	if err != nil || r == nil || !r.Unnumbered() {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.phase.closed {
		return ErrClosed
	}
	if d.state.NumberCallback(d.now(), r) && d.trails != nil {
		d.trails.follow(&r.Task, time.Now())
	}
	d.settle()
	return nil
}
