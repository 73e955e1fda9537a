package dispatch

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// In a shared store, all tasks of a function with cluster-wide limits are in one node journal, the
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

// homeTable knows which homes accept tasks here: those in node journals that are fully loaded. Its caller
// holds Dispatcher.mu, except for all, and must settle after a change.
type homeTable struct {
	shared bool
	// setLoading stops or resumes the assignments of a function. While its home is being loaded, a task
	// that runs, or is first in its line, may be on a later page.
	setLoading func(function string, loading bool)
	// setJournals names the node journals that this balancer holds, and says whether one is not fully loaded.
	setJournals func(held []uint32, loading bool)

	stored  map[string]uint32 // the node journal of each function
	needed  map[string]bool
	loaded  map[uint32]bool // the node journals that this balancer holds, and whether it has all their tasks
	awaited map[uint32]bool // those that it holds, and has not begun to load; see await
	orphans []task.Orphan   // that Open has left to SetJournals
	reloads int             // how often the node journals had to be loaded again
	// departures has the homes that this balancer hands over, or has.
	departures map[string]departure
	// table follows from the fields above. It is replaced, not modified, and may be read without
	// the lock.
	table   atomic.Pointer[map[string]Home]
	changed chan struct{} // see HomesChanged
}

func newHomeTable(shared bool, setLoading func(string, bool), setJournals func([]uint32, bool)) *homeTable {
	h := &homeTable{
		shared: shared, setLoading: setLoading, setJournals: setJournals, changed: make(chan struct{}, 1),
		needed: map[string]bool{}, loaded: map[uint32]bool{}, awaited: map[uint32]bool{},
		departures: map[string]departure{},
	}
	h.table.Store(new(map[string]Home))
	return h
}

func (h *homeTable) all() map[string]Home { return *h.table.Load() }

// setLimits notes the limits of a function. With a store for one balancer, only lines need a home:
// they take only durable tasks.
func (h *homeTable) setLimits(name string, l *task.FunctionLimits) {
	needed := h.shared && l.ClusterWide() || l.Lined()
	if needed == h.needed[name] {
		return
	}
	if h.needed[name] = true; !needed {
		delete(h.needed, name)
	}
	h.update()
}

func (h *homeTable) setStored(stored map[string]uint32) {
	h.stored = stored
	h.update()
}

func (h *homeTable) setLoaded(journal uint32, loaded bool) {
	h.loaded[journal] = loaded
	delete(h.awaited, journal)
	h.update()
}

// await stops the homes in a node journal from which a cold task was read, if its load has yet to begin. A
// store returns those of all its journals, and these are loaded one at a time.
func (h *homeTable) await(journal uint32) {
	if _, held := h.loaded[journal]; h.shared && !held && !h.awaited[journal] {
		h.awaited[journal] = true
		h.update()
	}
}

// beginLoading closes the homes in a node journal. The returned function opens them, unless closeAll was
// called in between.
func (h *homeTable) beginLoading(journal uint32) (loaded func()) {
	reloads := h.reloads
	h.setLoaded(journal, false)
	return func() { h.setLoaded(journal, h.reloads == reloads) }
}

// closeAll closes all homes until their node journals are loaded again, so that no new task overtakes one
// that is only in the store.
func (h *homeTable) closeAll() {
	h.reloads++
	for journal := range h.loaded {
		h.loaded[journal] = false
	}
	h.update()
}

// loading returns the node journals of which this balancer may have only some tasks, sorted.
func (h *homeTable) loading() []uint32 {
	journals := slices.Collect(maps.Keys(h.awaited))
	for journal, loaded := range h.loaded {
		if !loaded {
			journals = append(journals, journal)
		}
	}
	slices.Sort(journals)
	return journals
}

// update replaces the table.
func (h *homeTable) update() {
	was, table := h.all(), make(map[string]Home, len(h.needed))
	for name := range h.needed {
		table[name] = Home{Here: !h.shared, Needed: true}
	}
	for name := range was {
		if h.stored[name] == 0 {
			h.setLoading(name, false)
		}
	}
	loading := h.loading()
	held := slices.AppendSeq(slices.Collect(maps.Keys(h.loaded)), maps.Keys(h.awaited))
	slices.Sort(held)
	h.setJournals(held, len(loading) > 0)
	for name, journal := range h.stored {
		stays := h.departures[name] == staying
		table[name] = Home{Journal: journal, Here: h.loaded[journal] && stays, Needed: h.needed[name]}
		h.setLoading(name, slices.Contains(loading, journal) || !stays)
	}
	if !maps.Equal(table, was) {
		h.table.Store(&table)
		loop.Wake(h.changed)
	}
}

// addressCallbacks puts the callbacks among the changes into the node journals of their homes.
func (h *homeTable) addressCallbacks(changes []task.Change) {
	table := h.all()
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

// Homes returns the functions that have or need a home. The caller must not modify the map.
func (d *Dispatcher) Homes() map[string]Home { return d.homes.all() }

// HomesChanged returns a channel that receives when the result of Homes has changed. Only one
// goroutine may receive from it.
func (d *Dispatcher) HomesChanged() <-chan struct{} { return d.homes.changed }

// SetHomes replaces the node journal of each function that has a home. The caller must not modify the
// map afterwards.
func (d *Dispatcher) SetHomes(stored map[string]uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.homes.setStored(stored)
	d.settle()
}

// SetJournals names the node journals whose tasks Open has loaded, the balancer's own first.
func (d *Dispatcher) SetJournals(held []task.Journal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	marks{d}.hold(held)
	for _, j := range held {
		d.homes.setLoaded(j.ID, true)
	}
	d.settle()
}

// Presence returns how many unfinished tasks and how many workers a function has here.
func (d *Dispatcher) Presence(function string) (tasks, workers int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Presence(function)
}

// submitDurable passes a durable task to the state, unless it belongs elsewhere. The caller holds
// d.mu.
func (d *Dispatcher) submitDurable(now time.Time, t *task.Task) (_ balance.Ref, joined bool, _ error) {
	switch home, has := d.Homes()[t.Function]; {
	case has && !home.Here:
		return balance.Ref{}, false, ErrNotHome
	case home.Journal != 0 && !d.phase.closed:
		return d.state.SubmitToHome(now, t, home.Journal)
	}
	return d.state.Submit(now, t)
}
