// Package waits finds the outcomes of the tasks that other tasks wait for, their dependencies.
//
// The balancer that holds a waiting task does all the work; a dependency knows nothing of its
// dependents. A Tracker first subscribes to the dependencies and then reads them, so no outcome
// falls in between. Package watch says when to read those of other balancers again. A Tracker stores
// nothing: after a restart or an adoption, the same tasks are added again.
//
// The dispatcher owns the Tracker, and implements Holder in dispatch/wait_dependencies.go:
//
//	t := waits.New(holder, watcher, problems, log)
//	go t.Run(ctx)
//	t.Add(waits.Task{…})             // once the task is on disk
//	resolved := t.Written(changes)   // after each write of this balancer
//	t.Remove(key)                    // if it ends while it waits
package waits

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

// Reader reads tasks, whichever balancer holds them.
type Reader interface {
	// Look returns what is known of each task, in the order of ids, which has no duplicates.
	Look(ctx context.Context, ids []string) ([]Sighting, error)
	// Notes is described in dispatch.StoredTasks.
	Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error)
}

// Holder holds the waiting tasks. The Tracker never calls it under its own lock.
type Holder interface {
	Reader
	// Get returns a stored task with its result, or nil.
	Get(ctx context.Context, id string) (*task.Record, error)
	// Resolve gives outcomes to the tasks that wait for them.
	Resolve(resolved []Resolution)
	// LoadSaves answers Tracker.ReadSaves. The error says that the notes are damaged.
	LoadSaves(of Task, saves *task.Saves) error
	// FailDamaged ends a task whose notes are damaged.
	FailDamaged(key uint64, damage error)
	// AwaitedChildren returns the children for which a task in the Holder's memory is suspended.
	AwaitedChildren(id string) []string
	// Overtakers returns those of the waiting tasks that are first in a line with an older task.
	Overtakers(keys []uint64) []uint64
	// CycleStarts returns tasks in the Holder's memory. Each cycle through a child has one of some Holder.
	CycleStarts() []string
	// Alert makes dormant parents watch their children soon, whichever balancer holds them.
	Alert(parents []string)
	// Ahead returns the ID of the first task in the line of another; empty if there is none, or if the
	// balancer that holds them does not answer. stored is Sighting.Stored.
	Ahead(ctx context.Context, id string, stored *task.Record) string
}

// Sighting is what is known of a task.
type Sighting struct {
	Exists bool
	Owner  string
	// Stored has the fields of a listing. It is nil if the task is in the Holder's memory; then its
	// outcome will be passed to Tracker.Written.
	Stored *task.Record
	// Whole means that Stored also has its result.
	Whole bool
	// InLine means that the task is in the Holder's memory, in the line of its key.
	InLine bool
	// Waiting is the After of a task in the Holder's memory, if that has open dependencies.
	Waiting *task.After
	// Enqueued is set if the task is in the Holder's memory.
	Enqueued time.Time
	// Run is that of an unfinished task in the Holder's memory, with its Origin set.
	Run task.Run
	// Life is the task.Life.Number that such a task has on disk.
	Life int32
}

// Task is a task that waits.
type Task struct {
	Key       uint64 // chosen by the Holder; differs each time that a task begins to wait
	ID, Owner string
	After     *task.After
	Enqueued  time.Time
	// Parent is set if the task waits for the end of its parent, as a child or as a clean-up.
	Parent *task.Parent
	// Drops rises when the Holder drops the saves of a task without open children.
	Drops int
}

// Resolution gives a waiting task the outcome of the dependency with this index.
type Resolution struct {
	Key    uint64
	Role   Role
	Index  int
	Ending *task.Ending
}

// Tracker holds the subscriptions of one balancer. Its methods may be called concurrently, and
// only Run blocks.
type Tracker struct {
	holder   Holder
	problems *problem.Board
	watcher  *watch.Watcher // nil unless the store is shared
	log      *slog.Logger
	ready    chan struct{} // wakes Run
	turn     chan struct{} // wakes it for copyInTurn
	awaited  atomic.Int64  // len(dependencies)

	mu           sync.Mutex // guards what follows
	waiters      map[waiterKey]*waiter
	dependencies map[string]*dependency
	unread       []*waiter     // their notes must be read
	due          []*dependency // must be read soon
	uncopied     []*dependency // see copyLater
	taken        chan struct{} // closed when Run next takes due; nil unless a call of AwaitTurn waits
	reads        uint64        // counts the reads of dependencies that have begun
}

// waiter is a waiting task with its subscriptions.
type waiter struct {
	Task
	open        []*dependency // by index; nil where there is no subscription
	left        int           // how many of them are not nil
	frozenUntil time.Time     // it gets no outcome before then; see Freeze
	role        Role          // for a Parent, Enqueued is task.Parent.Enqueued
	early       bool          // it may be part of a cycle; see markEarly
	// inCycle is since when searches have found it in a cycle, and cycleChild is the path.child of that cycle.
	// Only BreakCycles uses them.
	inCycle    time.Time
	cycleChild string
}

// dependency is a task that others wait for.
type dependency struct {
	id          string
	subscribers []subscriber // some may have ended; see subscriber.live
	live        int
	due         bool                // it is in Tracker.due
	uncopied    bool                // it is in Tracker.uncopied
	foreign     *watch.Subscription // nil unless another balancer holds it
}

type subscriber struct {
	waiter *waiter
	index  int
	since  uint64 // Tracker.reads when it subscribed; only later reads count for it
}

func (s subscriber) live() bool { return s.waiter.open[s.index] != nil }

// New returns a Tracker without tasks. w is nil unless the store is shared. Call Run.
func New(h Holder, w *watch.Watcher, problems *problem.Board, log *slog.Logger) *Tracker {
	return &Tracker{
		holder: h, watcher: w, problems: problems, log: log, ready: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		waiters: map[waiterKey]*waiter{}, dependencies: map[string]*dependency{},
	}
}

// Awaited returns how many tasks others wait for.
func (t *Tracker) Awaited() int { return int(t.awaited.Load()) }

// Add begins to look for the outcomes of a task's open dependencies. It ignores a known Key. For a new task,
// an empty ID stands for a dependency that the caller has resolved.
func (t *Tracker) Add(added Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiters[waiterKey{task: added.Key}] != nil {
		return
	}
	w := &waiter{Task: added}
	t.waiters[w.key()] = w
	if a := w.After; len(a.IDs) == a.Count && a.Open == a.Count { // the notes would say the same
		t.subscribe(w, a.IDs)
	} else {
		t.unread = append(t.unread, w)
	}
	loop.Wake(t.ready)
}

// subscribe subscribes w to the tasks with these IDs, except empty ones. The caller holds t.mu.
func (t *Tracker) subscribe(w *waiter, ids []string) {
	w.open = make([]*dependency, len(ids))
	w.After = &task.After{OmitResults: w.After.OmitResults} // without the memory of the IDs
	for i, id := range ids {
		if id != "" {
			t.subscribeAt(w, i, id)
		}
	}
}

// subscribeAt gives w one subscription, unless it has one with that index. The caller holds t.mu.
func (t *Tracker) subscribeAt(w *waiter, i int, id string) {
	if i >= len(w.open) {
		w.open = append(w.open, make([]*dependency, i+1-len(w.open))...)
	}
	if w.open[i] != nil {
		return
	}
	d := t.dependencies[id]
	if d == nil {
		d = &dependency{id: id}
		t.dependencies[id] = d
	}
	d.subscribers, w.open[i] = append(d.subscribers, subscriber{w, i, t.reads}), d
	d.live++
	w.left++
	t.readSoon(d)
	t.awaited.Store(int64(len(t.dependencies)))
}

// Remove ends the subscriptions of a task. It ignores an unknown key.
func (t *Tracker) Remove(key uint64) { t.remove(waiterKey{task: key}) }

func (t *Tracker) remove(key waiterKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(key)
}

func (t *Tracker) removeLocked(key waiterKey) {
	w := t.waiters[key]
	if w == nil {
		return
	}
	delete(t.waiters, key)
	for i, d := range w.open {
		if d != nil {
			t.unsubscribe(subscriber{waiter: w, index: i})
			t.tidy(d)
		}
	}
}

// Freeze gives a task no outcome before the given time; a sweep finds them afterwards. It ignores an
// unknown key.
func (t *Tracker) Freeze(key uint64, until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, role := range [...]Role{Dependency, Child} {
		if w := t.waiters[waiterKey{key, role}]; w != nil {
			w.frozenUntil = until
		}
	}
}

// unsubscribe ends a live subscription. The caller holds t.mu, and must call tidy.
func (t *Tracker) unsubscribe(s subscriber) {
	w := s.waiter
	w.open[s.index].live--
	w.open[s.index] = nil
	if w.left--; w.left == 0 && w.role != Child { // more children may follow
		delete(t.waiters, w.key())
	}
}

// tidy frees the memory of ended subscriptions, once they are the greater part.
func (t *Tracker) tidy(d *dependency) {
	switch {
	case d.live == 0:
		d.subscribers = nil
		d.foreign.Stop()
		if delete(t.dependencies, d.id); len(t.dependencies) == 0 {
			t.dependencies, t.uncopied = map[string]*dependency{}, nil // a map never shrinks
		}
		t.awaited.Store(int64(len(t.dependencies)))
	case d.live < len(d.subscribers)/2:
		d.subscribers = slices.DeleteFunc(d.subscribers, func(s subscriber) bool { return !s.live() })
	}
}

// Written returns what follows from the changes of a write, which must be on disk. The caller
// passes that on to the waiting tasks.
func (t *Tracker) Written(changes []task.Change) (resolved []Resolution) {
	if t.Awaited() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.uncopied) > 0 {
		loop.Wake(t.turn)
	}
	var budget CopyBudget
	for i := range changes {
		if r := changes[i].Record; r != nil && r.State.Terminal() {
			if d := t.dependencies[r.ID]; d != nil {
				budget = min(budget, copyBytes-1) // one copy costs no more than this write did, so a chain never waits
				resolved = t.end(resolved, d, finding{owner: r.Owner, outcome: r, whole: true, read: t.reads + 1}, &budget)
			}
		} else if changes[i].BeginsLife() && t.dependencies[r.ID] != nil {
			f := finding{owner: r.Owner, life: r.Run().Life.Number, read: t.reads + 1}
			resolved = t.end(resolved, t.dependencies[r.ID], f, &budget)
		}
	}
	return resolved
}

// Recheck makes the Tracker read these tasks soon: they may have finished, or were retried.
func (t *Tracker) Recheck(ids []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		if d := t.dependencies[id]; d != nil {
			t.readSoon(d)
			loop.Wake(t.ready)
		}
	}
}

func (t *Tracker) readSoon(d *dependency) {
	if !d.due {
		d.due, t.due = true, append(t.due, d)
	}
}

// finding is what a read or a write has shown of a dependency.
type finding struct {
	read    uint64 // the number of the read
	missing bool
	owner   string
	origin  time.Time    // see task.Record.Origin; zero if it is not known
	life    int32        // the stored task.Life.Number of an unfinished task
	outcome *task.Record // nil while the task is unfinished
	whole   bool         // outcome has its result
}

func (s *Sighting) finding(read uint64) finding {
	f := finding{read: read, missing: !s.Exists, owner: s.Owner, whole: s.Whole, origin: s.Run.Origin, life: s.Life}
	if s.Stored != nil && s.Stored.State.Terminal() {
		f.outcome = s.Stored
	} else if s.Stored != nil {
		f.origin, f.life = s.Stored.Origin(), s.Stored.Run().Life.Number
	}
	return f
}

// outlives reports whether the awaited task has begun again since it started a child. p may be nil.
func (f *finding) outlives(p *task.Parent) bool {
	return p != nil && (p.LifeEnded(f.life) || f.outcome != nil && p.LifeEnded(f.outcome.Run().Life.Number))
}

// lacks reports whether the awaited task is missing, or its ID was used again. Only a Parent has an origin.
func (f *finding) lacks(role Role, owner string, origin time.Time) bool {
	return f.missing || f.owner != owner || role == Parent && !f.origin.IsZero() && !f.origin.Equal(origin)
}

// end appends the resolutions that follow from a finding, and ends their subscriptions. The caller
// holds t.mu.
func (t *Tracker) end(resolved []Resolution, d *dependency, f finding, budget *CopyBudget) []Resolution {
	var missing, with, without *task.Ending
	for _, s := range d.subscribers {
		var e *task.Ending
		switch w := s.waiter; {
		case !s.live() || s.since >= f.read || !w.frozenUntil.IsZero() && time.Now().Before(w.frozenUntil):
			continue
		case f.lacks(w.role, w.Owner, w.Enqueued):
			e = once(&missing, func() *task.Ending { return task.MissingEnding(d.id) })
		case f.outlives(w.Parent):
			e = task.LifeEnding(d.id)
		case f.outcome == nil:
			continue
		case w.After.OmitResults || f.outcome.State != task.Succeeded || w.role == Child && f.outcome.Run().Parent.OmitResult:
			e = once(&without, func() *task.Ending { return f.outcome.Ending(true) })
		case f.whole:
			if e = once(&with, func() *task.Ending { return f.outcome.Ending(false) }); !budget.Allows(e) {
				t.copyLater(d)
				continue
			}
		default:
			continue
		}
		resolved = append(resolved, Resolution{Key: s.waiter.Key, Role: s.waiter.role, Index: s.index, Ending: e})
		t.unsubscribe(s)
	}
	t.tidy(d)
	return resolved
}

func once(e **task.Ending, prepare func() *task.Ending) *task.Ending {
	if *e == nil {
		*e = prepare()
	}
	return *e
}
