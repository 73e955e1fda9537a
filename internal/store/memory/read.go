package memory

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"reparto/internal/core/task"
)

// maxLooks is the maximum number of tasks that one List reads. It limits how long a
// Write has to wait.
const maxLooks = 10_000

// Load returns a page of the warm tasks in the order of their ids. Payloads and
// metadata are left out, but PayloadBytes is set.
func (s *Store) Load(ctx context.Context, p task.Page) (page []task.Record, next string, err error) {
	if ctx.Err() != nil {
		return nil, "", context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	i, found := slices.BinarySearch(s.ids, p.After)
	if found {
		i++
	}
	size := 0
	for _, id := range s.ids[i:] {
		r := s.tasks[id]
		selected := p.Journal == 0 && s.holds(r) || p.Journal != 0 && p.Journal == r.Journal.ID
		if _, cold := s.cold[id]; cold || r.State.Terminal() || !selected {
			continue
		}
		if len(page) >= max(p.Limit, 1) || size >= task.PageBytes {
			return page, page[len(page)-1].ID, nil
		}
		page, size = append(page, loaded(r)), size+r.FailureBytes()
	}
	return page, "", nil
}

// Get returns a task with its payload, or nil if there is none.
func (s *Store) Get(ctx context.Context, id string) (*task.Record, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	r := s.tasks[id]
	s.mu.RUnlock()
	if r == nil {
		return nil, nil
	}
	r = r.Clone()
	r.Payload, r.Metadata = bytes.Clone(r.Payload), maps.Clone(r.Metadata)
	r.Outcome.Result = bytes.Clone(r.Outcome.Result)
	return r, nil
}

// GetMany returns the tasks that exist, with the same fields as List.
func (s *Store) GetMany(ctx context.Context, ids []string) (found []task.Record, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, id := range ids {
		if r := s.tasks[id]; r != nil {
			found = append(found, listed(r))
		}
	}
	return found, nil
}

// List returns a page of records in the order of the query, without payloads, metadata, results and
// attempts. next continues the list as Query.Before, and is empty at the end. In the order by ID, List
// reads at most 10,000 tasks, so a page may be short. In the others it reads all.
func (s *Store) List(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	if ctx.Err() != nil {
		return nil, "", context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	ids := s.ids
	position := func(id string) string { return q.Order.Position(s.tasks[id]) }
	matches := func(id string) bool { return q.Matches(s.tasks[id]) && q.MatchesMetadata(s.tasks[id].Metadata) }
	if prefix := q.IDPrefix(); prefix != "" {
		from, _ := slices.BinarySearch(ids, prefix)
		to, _ := slices.BinarySearch(ids, prefix+"\xff")
		ids = ids[from:to]
	}
	if q.Order != task.ByID {
		ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !matches(id) })
		slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(q.Order.Time(s.tasks[a]), q.Order.Time(s.tasks[b])) })
	}
	i := sort.Search(len(ids), func(i int) bool { return q.Before != "" && position(ids[i]) >= q.Before })
	for looks := 0; i > 0; looks++ {
		if len(page) >= max(q.Limit, 1) || looks >= maxLooks {
			return page, position(ids[i]), nil
		}
		if i--; matches(ids[i]) {
			page = append(page, listed(s.tasks[ids[i]]))
		}
	}
	return page, "", nil
}

// listed returns the parts of a task that a listing contains.
func listed(r *task.Record) task.Record {
	c := *r
	c.Payload, c.Metadata, c.Attempts, c.Outcome.Result = nil, nil, nil, nil
	c.PayloadBytes, c.ListedAttempt = 0, r.LastAttempt()
	return c
}

// Forgettable returns a page of the finished tasks with a ForgetAt up to the given
// time, oldest first.
func (s *Store) Forgettable(ctx context.Context, at time.Time, p task.Page) (page []task.Record, next string, err error) {
	if ctx.Err() != nil {
		return nil, "", context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id, r := range s.tasks {
		if r.State.Terminal() && !r.ForgetAt.IsZero() && !r.ForgetAt.After(at) && place(r) > p.After {
			page = append(page, task.Record{Task: task.Task{ID: id}, State: r.State, ForgetAt: r.ForgetAt})
		}
	}
	slices.SortFunc(page, func(a, b task.Record) int {
		return cmp.Or(a.ForgetAt.Compare(b.ForgetAt), cmp.Compare(a.ID, b.ID))
	})
	if limit := max(p.Limit, 1); len(page) > limit {
		return page[:limit:limit], place(&page[limit-1]), nil
	}
	return page, "", nil
}

// place returns a key that sorts tasks by ForgetAt and id, as Forgettable returns them.
// Times before 1970 count as 1970.
func place(r *task.Record) string {
	return fmt.Sprintf("%012d.%09d/%s", max(r.ForgetAt.Unix(), 0), r.ForgetAt.Nanosecond(), r.ID)
}

// Settings returns all settings except marks.
func (s *Store) Settings(ctx context.Context) (all []task.Setting, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, v := range s.settings {
		if v.Kind.IsMark() {
			continue
		}
		v.Body = bytes.Clone(v.Body)
		all = append(all, v)
	}
	return all, nil
}
