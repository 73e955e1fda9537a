package memory

import (
	"cmp"
	"context"
	"math"
	"slices"

	"reparto/internal/core/task"
)

// SampleJournals returns at most `each` unfinished tasks of each node journal, with the same fields as List. Warm tasks
// come first, and then the cold ones that wake first.
func (s *Store) SampleJournals(ctx context.Context, journals []uint32, each int) (map[uint32][]task.Record, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	samples := map[uint32][]task.Record{}
	for _, id := range s.ids {
		if r := s.tasks[id]; !r.State.Terminal() && slices.Contains(journals, r.Journal.ID) {
			samples[r.Journal.ID] = append(samples[r.Journal.ID], listed(r))
		}
	}
	wake := func(r task.Record) int64 {
		if cold, is := s.cold[r.ID]; is {
			return cold.Wake
		}
		return math.MinInt64
	}
	for journal, tasks := range samples {
		slices.SortStableFunc(tasks, func(a, b task.Record) int { return cmp.Compare(wake(a), wake(b)) })
		samples[journal] = tasks[:min(len(tasks), each)]
	}
	return samples, nil
}

// MergeJournals moves tasks between node journals of this Store, and returns how many. It leaves a journal as it is if
// that has mail.
func (s *Store) MergeJournals(ctx context.Context, m task.Merge) (moved int, _ error) {
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fenced != nil {
		return 0, s.fenced
	}
	if !s.holdsAll(m) {
		return 0, task.ErrFenced
	}
	s.writes++
	into := s.journals[m.Into]
	for id, tasks := range m.From {
		from := s.journals[id]
		if len(from.mail) > 0 {
			continue
		}
		from.emptied = true
		from.Beat++
		for _, taskID := range tasks {
			if r := s.tasks[taskID]; r != nil && !r.State.Terminal() && r.Journal.ID == id {
				s.putInto(into, r)
				moved++
			}
		}
	}
	if moved > 0 {
		s.markMerged(into)
	}
	return moved, nil
}

// holdsAll reports whether this Store holds all node journals of a merge. The caller holds s.mu.
func (s *Store) holdsAll(m task.Merge) bool {
	holds := func(id uint32) bool { return s.journals[id] != nil && s.journals[id].holder == s }
	for id := range m.From {
		if !holds(id) {
			return false
		}
	}
	return holds(m.Into)
}

// putInto replaces the record of a task by one in the given node journal. The caller holds s.mu.
func (s *Store) putInto(j *journal, r *task.Record) {
	r = r.Clone()
	r.Journal = j.Journal
	s.tasks[r.ID] = r
}

// markMerged sets task.Journal.Merged for a node journal and its tasks. The caller holds s.mu.
func (s *Store) markMerged(j *journal) {
	j.Merged, j.emptied = true, false
	j.Beat++
	for _, r := range s.tasks {
		if !r.State.Terminal() && r.Journal.ID == j.ID {
			s.putInto(j, r)
		}
	}
}

// dropIfUnused drops a node journal that a merge has emptied, if this Store holds it and nothing refers to it. A store
// in PostgreSQL drops other empty journals too. The caller holds s.mu.
func (s *Store) dropIfUnused(j *journal, tasks int) {
	if !j.emptied || j.holder != s || tasks > 0 || len(j.mail) > 0 {
		return
	}
	for key, setting := range s.settings {
		if key.kind == task.Home && slices.Equal(setting.Body, task.HomeBody(j.ID)) {
			return
		}
	}
	j.dropped, j.holder = true, nil
}
