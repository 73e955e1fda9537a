package dispatch

import (
	"context"
	"slices"
	"sync"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/waits"
)

// A finished task is protected from deletion while a stored task depends on it. But while a new task is still being
// written, its dependencies could be deleted, and their results lost. So Enqueue reads the outcomes of successful
// dependencies before it stores the new task, and copies them to that task right afterwards. If a dependency is already
// gone at the read, Enqueue refuses the new task.
//
// Enqueue leaves all other dependencies to the waits.Tracker, which reads their outcomes after the new task is stored.
// A failed dependency is left to the Tracker because a retry may change its outcome meanwhile. A successful one is left
// to the Tracker if the read of its result fails, or if the batch exceeds the limits on the size or number of copies.

// resultReads limits how many results Enqueue reads from the store at a time, to pass them to dependent tasks. All
// callers share the limit. It is a count, because the size of a result is not known before the read.
const resultReads = 16

// existingTask is what Enqueue needs to know of a dependency.
type existingTask struct {
	owner   string
	success *task.Ending // the dependency's outcome, without the result's bytes; nil unless it has succeeded
	kept    *task.Record // the dependency's full record with its result, if still in memory; otherwise nil
}

func existingTaskOf(s *waits.Sighting) existingTask {
	found := existingTask{owner: s.Owner}
	if s.Stored != nil && s.Stored.State == task.Succeeded {
		found.success = s.Stored.Ending(true)
	}
	if s.Whole {
		found.kept = s.Stored
	}
	return found
}

// successes collects, for a batch of new tasks, the outcomes of their dependencies that have already succeeded.
type successes struct {
	d      *Dispatcher
	found  map[string]existingTask
	copied waits.CopyBudget

	mu      sync.Mutex              // guards the fields below while results are read in parallel
	results map[string]*task.Ending // each dependency's outcome, including its result, by task ID
	budget  waits.CopyBudget        // limits the total size of results
	memory  account.Holding         // the memory that is reserved for results
	deleted []string
}

// read loads the results of the successful dependencies that the tasks of a batch need. `found` has the dependencies
// that existed at an earlier lookup; read returns the IDs of those that turn out to be deleted since.
func (s *successes) read(
	ctx context.Context, batch []Enqueuing, graph []waits.Edges, found map[string]existingTask,
) (deleted []string) {
	s.found, s.results = found, map[string]*task.Ending{}
	var ids []string
	for i := range batch {
		t := &batch[i].Task
		for _, id := range graph[i].Outside {
			if batch[i].open() && !t.After().OmitResults && s.has(t, id) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	ctx, cancel := context.WithTimeout(ctx, s.d.opt.StoreLimit)
	defer cancel()
	for part := range slices.Chunk(ids[:min(len(ids), lookStep)], resultReads) {
		if s.budget.Spent() {
			break
		}
		var reading sync.WaitGroup
		for _, id := range part {
			reading.Go(func() { s.readResult(ctx, id) })
		}
		reading.Wait()
	}
	return s.deleted
}

// has reports whether Enqueue may copy the outcome of the dependency with this ID to the new task t. The dependency
// must have succeeded, and must belong to the same user as t.
//
// Enqueue copies nothing to a clean-up task: a child that depends on its parent workflow, and runs only if that
// workflow does not succeed. The rules for such a dependency differ, and only the waits.Tracker implements them.
func (s *successes) has(t *task.Task, id string) bool {
	found := s.found[id]
	return found.success != nil && found.owner == t.Owner && !t.IsCleanUp()
}

// record returns a dependency with its result, from memory or from the store. It returns nil if the dependency was
// deleted.
func (s *successes) record(ctx context.Context, id string) (*task.Record, error) {
	kept := s.found[id].kept
	if kept != nil {
		return kept, nil
	}
	select {
	case s.d.reader.results <- struct{}{}:
		defer func() { <-s.d.reader.results }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return s.d.loadRecord(ctx, id)
}

func (s *successes) readResult(ctx context.Context, id string) {
	r, err := s.record(ctx, id)
	if err != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r == nil || r.Owner != s.found[id].owner {
		s.deleted = append(s.deleted, id)
		return
	}
	if r.State != task.Succeeded {
		// The earlier lookup found that the dependency had succeeded, but this record disagrees. Either a new task has
		// reused the ID since, or the stored result is damaged. In both cases there is no result to copy.
		return
	}
	end := r.Ending(false)
	if s.budget.Allows(end) && s.memory.Resize(s.memory.Bytes()+len(end.Note)) == nil {
		s.results[id] = end
	}
}

// ending returns the outcome of t's dependency with this ID, for copying to t. It returns nil if successes.has forbids
// the copy. If t needs the dependency's result, ending also returns nil when that result was not loaded or exceeds the
// size limit for copies.
func (s *successes) ending(t *task.Task, id string) *task.Ending {
	result := s.results[id]
	switch {
	case !s.has(t, id):
		return nil
	case t.After().OmitResults:
		return s.found[id].success
	case result != nil && s.copied.Allows(result):
		return result
	}
	return nil
}

// beginWait copies the known outcomes of dependencies to a task that was just stored, and makes the waits.Tracker watch
// the remaining dependencies. The caller holds Dispatcher.mu.
func (s *successes) beginWait(ref balance.Ref, t *task.Task) {
	d, rest := s.d, *t.After()
	rest.IDs = slices.Clone(rest.IDs)
	for i, id := range rest.IDs {
		end := s.ending(t, id)
		if end != nil {
			d.state.Dependencies.Resolve(d.now(), ref, i, end)
			rest.IDs[i] = ""
		}
	}
	_, waiting := d.state.Dependencies.Waiting(ref)
	if waiting != nil {
		d.waits.Add(waitingTask(d.state, ref, &rest))
	}
}
