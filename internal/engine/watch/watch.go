// Package watch waits for tasks that other balancers hold: for clients that wait or follow, and for
// tasks with dependencies. It asks the holder of a task once to report its end. It also polls the
// store, since a request or a report may be lost with its balancer.
//
//	s := w.Subscribe(id, record, watch.Foreground, func(e watch.Event) { … })
//	defer s.Stop()
//
// An Event says when to read the task again; the subscriber reads what it needs of it. The
// holder's side is in cluster/reports.go.
package watch

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// Event is what has become known about a task. Events may repeat, and may overtake each other.
type Event struct {
	Kind   Kind
	Record *task.Record // of Found, with the fields of a listing; must not be modified
}

// Kind is the kind of an Event.
type Kind int

// Each poll causes one event for each subscription, of any kind but Reported.
const (
	Found      Kind = iota // the store has the task
	Missing                // the store does not have it
	Unreadable             // the query has failed
	Here                   // this balancer has it in memory
	Reported               // its holder has reported its end, or this balancer has loaded its node journal
)

// Unfinished reports whether the task was found without an outcome.
func (e Event) Unfinished() bool { return e.Kind == Found && !e.Record.State.Terminal() }

// Store is described in dispatch.StoredTasks.
type Store interface {
	GetMany(ctx context.Context, ids []string) ([]task.Record, error)
}

// Message is the body of mail.Watch and mail.Finished.
type Message struct {
	IDs  []string `json:",omitempty"`
	From uint32   `json:",omitempty"`
}

// maxIDs is how many tasks a message names.
const maxIDs = 1000

// Letters returns the messages that name these tasks to each node journal.
func Letters(from uint32, ids map[uint32][]string) (letters []mail.Letter) {
	for journal, all := range ids {
		for part := range slices.Chunk(all, maxIDs) {
			letters = append(letters, mail.Letter{To: journal, Body: Message{part, from}})
		}
	}
	return letters
}

// Watcher holds the subscriptions of one balancer. Its methods may be called concurrently, and only
// Run blocks.
type Watcher struct {
	size  *portion.Size // the tasks of one query
	store Store
	box   *mail.Box
	here  func(id string) bool
	log   *slog.Logger
	ready chan struct{} // wakes Run: unread or unasked is not empty

	mu              sync.Mutex // guards what follows, and all that it leads to
	tasks           map[string]*watched
	unread, unasked []*Subscription
}

// watched is a task with at least one subscription.
type watched struct {
	id            string
	subscriptions []*Subscription
	asked         string // the holder that was asked to report its end
	journal       uint32 // 0 unless it was unfinished when it was last read
	reported      bool   // a new subscription must ask again, since the task may have been retried
}

// Subscription is the interest of one subscriber in one task.
type Subscription struct {
	w      *Watcher
	task   *watched
	notify func(Event)
	index  int32 // in task.subscriptions; -1 after Stop
	pace   Pace
}

// New returns a Watcher that receives the reports in box. here reports whether this balancer has a task
// in memory. Call Run.
func New(s Store, box *mail.Box, here func(id string) bool, log *slog.Logger) *Watcher {
	w := &Watcher{store: s, box: box, here: here, log: log, ready: make(chan struct{}, 1), tasks: map[string]*watched{}}
	w.size = portion.NewSize(portion.LeastRows, paces[Foreground].step, storeLimit)
	mail.Handle(box, mail.Finished, func(_ context.Context, _ uint32, m *Message) error {
		w.reported(m.IDs)
		return nil
	})
	return w
}

// Foreign reports whether a stored task is unfinished, and in no node journal of this balancer.
func (w *Watcher) Foreign(r *task.Record) bool {
	return !r.State.Terminal() && !w.box.Journal(r.Journal.ID).Mine
}

// Subscribe calls notify with the events of a task, until Stop. known is the unfinished task as the
// caller has just read it; if it is nil, the Watcher reads it soon. notify must not block. It may call
// the Watcher, and may be called concurrently, also shortly after Stop.
func (w *Watcher) Subscribe(id string, known *task.Record, p Pace, notify func(Event)) *Subscription {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.tasks[id]
	if t == nil {
		t = &watched{id: id}
		w.tasks[id] = t
	}
	if t.reported {
		t.asked, t.reported = "", false
	}
	s := &Subscription{w: w, task: t, notify: notify, index: int32(len(t.subscriptions)), pace: p}
	t.subscriptions = append(t.subscriptions, s)
	if known == nil {
		w.unread = append(w.unread, s)
	} else {
		t.journal, w.unasked = known.Journal.ID, append(w.unasked, s)
	}
	loop.Wake(w.ready)
	return s
}

// Refresh makes the Watcher read the task soon, before its next poll.
func (s *Subscription) Refresh() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.w.unread = append(s.w.unread, s)
	loop.Wake(s.w.ready)
}

// Stop ends the subscription. It does nothing if s is nil or has ended.
func (s *Subscription) Stop() {
	if s == nil {
		return
	}
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.index < 0 {
		return
	}
	all := s.task.subscriptions
	last := len(all) - 1
	all[s.index], all[last].index = all[last], s.index
	all[last], s.index = nil, -1
	if s.task.subscriptions = all[:last]; last == 0 {
		delete(s.w.tasks, s.task.id)
	}
}

// Len returns how many tasks are watched.
func (w *Watcher) Len() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.tasks)
}

// Loaded reports that this balancer has loaded the tasks of a node journal.
func (w *Watcher) Loaded(journal uint32) {
	notify(w.selected(func(s *Subscription) bool { return s.task.journal == journal }), Event{Kind: Reported})
}

// reported handles the report of a holder. That holder is not asked again for the present
// subscriptions: it reports at once a task that it can't find.
func (w *Watcher) reported(ids []string) {
	var all []*Subscription
	w.mu.Lock()
	for _, id := range ids {
		if t := w.tasks[id]; t != nil {
			t.reported, all = true, append(all, t.subscriptions...)
		}
	}
	w.mu.Unlock()
	notify(all, Event{Kind: Reported})
}

// selected returns the subscriptions that match, those of one task together.
func (w *Watcher) selected(match func(*Subscription) bool) (all []*Subscription) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.tasks {
		for _, s := range t.subscriptions {
			if match(s) {
				all = append(all, s)
			}
		}
	}
	return all
}

func notify(all []*Subscription, e Event) {
	for _, s := range all {
		s.notify(e)
	}
}
