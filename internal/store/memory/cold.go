package memory

import (
	"context"
	"slices"

	"reparto/internal/core/task"
)

// Cold tasks save no memory here. The store keeps their index entries for tests, and searches all of
// them in each call.

// Shelves counts the cold tasks that the balancer holds.
func (s *Store) Shelves(ctx context.Context) (counts []task.ShelfCount, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	places := map[task.Shelf]int{}
	for r, cold := range s.eachCold {
		i, known := places[cold.Shelf]
		if !known {
			i, counts = len(counts), append(counts, task.ShelfCount{Shelf: cold.Shelf})
			places[cold.Shelf] = i
		}
		c := &counts[i]
		c.Tasks, c.Bytes, c.LastSeq = c.Tasks+1, c.Bytes+cold.Bytes, max(c.LastSeq, r.Seq)
	}
	return counts, nil
}

// ReadCold returns cold tasks that the balancer holds.
func (s *Store) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	p := &task.ColdPages{ByWake: s.coldPage(q.ByWake, q.RangeBytes(), func(c task.Cold) (int64, bool) { return c.Wake, true })}
	for _, want := range q.Shelves {
		p.Shelves = append(p.Shelves, s.coldPage(want.ColdRange, q.RangeBytes(), func(c task.Cold) (int64, bool) { return c.At, c.Shelf == want.Shelf }))
	}
	for _, id := range q.IDs {
		if cold, is := s.cold[id]; is && s.holds(s.tasks[id]) {
			p.ByID = append(p.ByID, task.ColdRecord{Record: loaded(s.tasks[id]), Cold: cold})
		}
	}
	return p, nil
}

// eachCold yields the cold tasks that the balancer holds, in the order of their ids. The caller holds s.mu.
func (s *Store) eachCold(yield func(*task.Record, task.Cold) bool) {
	for _, id := range s.ids {
		if cold, is := s.cold[id]; is && s.holds(s.tasks[id]) && !yield(s.tasks[id], cold) {
			return
		}
	}
}

// coldPage returns a range of an index. at returns the Place.At of a task there, or false if the index
// lacks it. The caller holds s.mu.
func (s *Store) coldPage(want task.ColdRange, bytes int, at func(task.Cold) (int64, bool)) (page []task.ColdRecord) {
	if want.Limit == 0 {
		return nil
	}
	var places []task.Place
	for r, cold := range s.eachCold {
		at, has := at(cold)
		if p := (task.Place{At: at, Seq: r.Seq, ID: r.ID}); has && p.Compare(want.From) >= 0 {
			places = append(places, p)
		}
	}
	slices.SortFunc(places, task.Place.Compare)
	for i, p := range places[:min(len(places), want.Limit)] {
		page = append(page, task.ColdRecord{Record: loaded(s.tasks[p.ID]), Cold: s.cold[p.ID]})
		if bytes = page[i].CutAt(i, bytes); page[i].Cut {
			break
		}
	}
	return page
}

// loaded returns the parts of a task that Load returns.
func loaded(r *task.Record) task.Record {
	c := r.Clone()
	c.PayloadBytes = len(r.Payload)
	c.Payload, c.Metadata = nil, nil
	return *c
}
