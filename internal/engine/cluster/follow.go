package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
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
	stopLocal := b.Dispatcher.Follow(f, which)
	stopQueries := b.c.follows.add(f, which.IDs)
	return func() {
		stopLocal()
		stopQueries()
	}
}

// follows holds the named tasks that clients follow, wherever they are.
type follows struct {
	ready chan struct{} // wakes runFollows: due is not empty

	mu    sync.Mutex
	tasks map[string]*followed
	due   []string // tasks that were added or reported since the last query for such
}

type followed struct {
	by    map[dispatch.Follower]struct{}
	last  task.Record // as a query last returned it; the zero Record if none has
	asked string      // the holder that was asked to report the outcome
}

func (s *follows) add(f dispatch.Follower, ids []string) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if s.tasks[id] == nil {
			s.tasks[id] = &followed{by: map[dispatch.Follower]struct{}{}}
		}
		s.tasks[id].by[f] = struct{}{}
		s.tasks[id].last = task.Record{} // a task that had finished may have been retried since
	}
	s.due = append(s.due, ids...)
	loop.Wake(s.ready)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, id := range ids {
			t := s.tasks[id]
			if t == nil {
				continue // it was named twice
			}
			if delete(t.by, f); len(t.by) == 0 {
				delete(s.tasks, id)
			}
		}
	}
}

// reported handles the report of a holder that these tasks have finished.
func (s *follows) reported(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if t := s.tasks[id]; t != nil {
			t.asked, s.due = "", append(s.due, id)
			loop.Wake(s.ready)
		}
	}
}

func (s *follows) takeDue() (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, s.due = s.due, nil
	return ids
}

// ask is like waits.ask.
func (s *follows) ask(ids []string, holders map[uint32]string) map[uint32][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked := map[uint32][]string{}
	for _, id := range ids {
		t := s.tasks[id]
		if t == nil || t.last.State == task.None || t.last.State.Terminal() {
			continue
		}
		journal := t.last.Journal.ID
		if holder := holders[journal]; holder != "" && t.asked != holder {
			t.asked = holder
			asked[journal] = append(asked[journal], id)
		}
	}
	return asked
}

// deleted returns a record without a state for each of these tasks that a query found before, and
// that is not among those found now.
func (s *follows) deleted(ids []string, found []task.Record) (gone []*task.Record) {
	exists := make(map[string]bool, len(found))
	for i := range found {
		exists[found[i].ID] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if t := s.tasks[id]; t != nil && !exists[id] && t.last.State != task.None && !t.last.State.Terminal() {
			gone = append(gone, &task.Record{Task: task.Task{ID: id, Owner: t.last.Owner}})
			t.last = task.Record{}
		}
	}
	return gone
}

// unfinished returns the tasks that are not known to have finished.
func (s *follows) unfinished() (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, t := range s.tasks {
		if !t.last.State.Terminal() {
			ids = append(ids, id)
		}
	}
	return ids
}

// changed reports whether a query has found a new state.
func (s *follows) changed(r *task.Record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[r.ID]
	if t == nil {
		return false
	}
	l := &t.last
	same := l.State == r.State && l.Due.Equal(r.Due) && l.FailedAttempts == r.FailedAttempts && l.LostAttempts == r.LostAttempts
	t.last = *r
	return !same
}

// pass passes a record to the followers of its task.
func (s *follows) pass(r *task.Record, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[r.ID]; t != nil {
		for f := range t.by {
			f.Changed(r, since)
		}
	}
}

// runFollows queries the store for followed tasks of other balancers, until ctx ends.
func (c *Cluster) runFollows(ctx context.Context) error {
	query := func(ids []string) {
		for part := range slices.Chunk(slices.DeleteFunc(ids, c.local.Holds), maxIDs) {
			c.queryFollowed(ctx, part)
			c.askHolders(ctx, part, c.follows.ask)
		}
	}
	timer := time.NewTimer(minPoll)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.follows.ready:
			query(c.follows.takeDue())
			loop.Sleep(ctx, addedPause)
		case <-timer.C:
			began := time.Now()
			query(c.follows.unfinished())
			timer.Reset(min(max(idleToBusy*time.Since(began), minPoll), maxPoll))
		}
	}
}

// queryFollowed passes on what has changed about these tasks. After an error, the next
// query does.
func (c *Cluster) queryFollowed(ctx context.Context, ids []string) {
	limited, cancel := context.WithTimeout(ctx, maxPoll)
	defer cancel()
	records, err := c.store.GetMany(limited, ids)
	if err != nil {
		return
	}
	since := c.local.Position()
	for _, r := range c.follows.deleted(ids, records) {
		c.follows.pass(r, since)
	}
	for i := range records {
		if !c.follows.changed(&records[i]) {
			continue
		}
		r, err := c.local.Task(ctx, records[i].ID) // with its attempts and its result
		if err != nil {
			c.follows.changed(&task.Record{Task: task.Task{ID: records[i].ID}})
			continue
		}
		r.Payload, r.Metadata = nil, nil
		c.follows.pass(r, since)
	}
}
