package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

// Follow passes the changes of these tasks to f until stop is called. If which names the
// tasks, that includes tasks of other balancers. Their changes are found by a query of the
// store about once a second, so short states may be missing, but never an outcome: their holders
// report those at once. A task that is deleted before its outcome was found comes without a state.
// Without IDs, see package feed.
func (b *Backend) Follow(f dispatch.Follower, which dispatch.Followed) (stop func()) {
	if len(which.IDs) == 0 {
		return b.c.feed.Follow(f, which.Owner)
	}
	local := f
	if !which.Existing { // such a follower reads the task itself, which may have been retried by then
		local = &localFollower{f, &b.c.follows}
	}
	stopLocal := b.Dispatcher.Follow(local, which)
	stopQueries := b.c.follows.add(f, which)
	return func() {
		stopLocal()
		stopQueries()
	}
}

// localFollower receives the changes that this balancer writes itself.
type localFollower struct {
	dispatch.Follower
	follows *follows
}

func (l *localFollower) Changed(r *task.Record, since time.Time) {
	l.Follower.Changed(r, since)
	if r.State.Terminal() {
		l.follows.noteOutcome(l.Follower, r)
	}
}

// follows holds the named tasks that clients follow, wherever they are.
type follows struct {
	watcher *watch.Watcher
	ready   chan struct{} // wakes run: due is not empty

	mu    sync.Mutex // guards what follows, and the fields of each task
	tasks map[string]*followed
	due   []*followed
}

type followed struct {
	id           string
	owner        string                     // as it was last found
	by           map[dispatch.Follower]bool // true for those that believe that the task exists
	subscription *watch.Subscription        // stopped once the outcome was passed on
	last         progress                   // as the followers have it; zero if they have nothing
	due          bool                       // it has changed since, and is in follows.due
}

// progress is the part of a task whose changes are passed on.
type progress struct {
	owner        string
	state        task.State
	due          int64
	failed, lost int
}

func progressOf(r *task.Record) progress {
	if r == nil {
		return progress{}
	}
	return progress{r.Owner, r.State, r.Due.UnixMicro(), r.FailedAttempts, r.LostAttempts}
}

func (s *follows) add(f dispatch.Follower, which dispatch.Followed) (stop func()) {
	ids := which.IDs
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		t := s.tasks[id]
		if t == nil {
			t = &followed{id: id, by: map[dispatch.Follower]bool{}}
			s.tasks[id] = t
		}
		was := t.subscription
		t.by[f], t.last = which.Existing, progress{} // a task that had finished may have been retried since
		t.subscription = s.watcher.Subscribe(id, nil, watch.Foreground, func(e watch.Event) { s.notify(t, e) })
		was.Stop()
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, id := range ids {
			t := s.tasks[id]
			if t == nil {
				continue // it was named twice
			}
			if delete(t.by, f); len(t.by) == 0 {
				t.subscription.Stop()
				delete(s.tasks, id)
			}
		}
	}
}

// noteOutcome records that f has the outcome of a task. If f is the only follower, the polls for the task stop:
// they would read the same outcome from the store, with one query for each task.
func (s *follows) noteOutcome(f dispatch.Follower, r *task.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[r.ID]
	if t == nil || len(t.by) > 1 {
		return
	}
	if _, isFollower := t.by[f]; !isFollower {
		return
	}
	t.owner, t.last = r.Owner, progressOf(r)
	t.by[f] = false
	t.subscription.Stop()
}

func (s *follows) notify(t *followed, e watch.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mayBeUnfinished := e.Unfinished() || e.Kind == watch.Unreadable
	if mayBeUnfinished && t.last == (progress{}) { // a follower may have read the task, and must learn of its deletion
		for f := range t.by {
			t.by[f] = true
		}
	}
	switch e.Kind {
	case watch.Reported:
		t.subscription.Refresh()
	case watch.Found, watch.Missing:
		if !t.due && t.isNews(e.Record) {
			t.due, s.due = true, append(s.due, t)
			loop.Wake(s.ready)
		}
	case watch.Here, watch.Unreadable:
	}
}

// isNews reports whether a follower lacks this state of the task; nil means that the task does not exist.
func (t *followed) isNews(r *task.Record) bool {
	if r != nil {
		return progressOf(r) != t.last
	}
	for _, believes := range t.by {
		if believes {
			return true
		}
	}
	return false
}

// run passes on the tasks that have changed, until ctx ends.
func (s *follows) run(ctx context.Context, d *dispatch.Dispatcher) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.ready:
		}
		s.mu.Lock()
		due := s.due
		s.due = nil
		s.mu.Unlock()
		for _, t := range due {
			s.pass(ctx, d, t)
		}
	}
}

// pass reads a task with its attempts and its result, and passes it to its followers. After an error,
// the next poll finds the change again.
func (s *follows) pass(ctx context.Context, d *dispatch.Dispatcher, t *followed) {
	s.mu.Lock()
	subscription := t.subscription
	t.due = false
	s.mu.Unlock()
	since := d.Position()
	r, err := d.Task(ctx, t.id)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := progressOf(r)
	if err != nil && !errors.Is(err, dispatch.ErrTaskNotFound) || !t.isNews(r) || t.last.state.Terminal() {
		return
	}
	if t.subscription == subscription { // else the read may be older than the newest follower
		if t.last = now; now.state.Terminal() {
			subscription.Stop()
		}
	}
	exists := r != nil
	if !exists {
		r = &task.Record{Task: task.Task{ID: t.id, Owner: t.owner}}
	}
	t.owner, r.Payload, r.Metadata = r.Owner, nil, nil
	for f, believes := range t.by {
		if exists || believes {
			f.Changed(r, since)
		}
		t.by[f] = exists && !r.State.Terminal()
	}
}
