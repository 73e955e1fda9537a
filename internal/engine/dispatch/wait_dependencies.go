package dispatch

import (
	"context"
	"errors"
	"slices"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/waits"
)

// Tasks may wait for other tasks. The state holds them, and a waits.Tracker finds the outcomes of
// their dependencies. This file connects the two.

// lookStep is how many dependencies are looked up at a time.
const lookStep = 1000

// checkGraph refuses the tasks of a batch whose dependencies neither exist nor precede them. It
// returns nil if no task has dependencies. Otherwise the caller must pass both results to beginWaits.
func (d *Dispatcher) checkGraph(ctx context.Context, batch []Enqueuing) ([]waits.Edges, *successes) {
	graph := waits.Graph(len(batch), func(i int) *task.Task { return &batch[i].Task })
	if graph == nil {
		return nil, nil
	}
	succeeded := &successes{d: d, memory: d.account.Open(account.Calls, "")}
	if d.opt.Store == nil {
		return graph, succeeded
	}
	var ids []string
	for i := range batch {
		if batch[i].open() {
			ids = append(ids, graph[i].Outside...)
		}
	}
	found, err := d.existing(ctx, ids)
	for _, deleted := range succeeded.read(ctx, batch, graph, found) {
		delete(found, deleted)
	}
	var lacking []*Enqueuing
	ids = ids[:0]
	for i := range batch {
		b := &batch[i]
		for _, id := range graph[i].Outside {
			if s, exists := found[id]; b.open() && (!exists || s.owner != b.Task.Owner) {
				b.Err = orError(err, &waits.DependencyError{TaskID: id})
				lacking, ids = append(lacking, b), append(ids, b.Task.ID)
			}
		}
	}
	if err == nil { // a repeat joins its task, also if the dependencies were deleted since
		found, _ = d.existing(ctx, ids)
		for _, b := range lacking {
			if s, exists := found[b.Task.ID]; exists && s.owner == b.Task.Owner {
				b.Err = nil
			}
		}
	}
	return graph, succeeded
}

// open reports whether the task has no result yet.
func (b *Enqueuing) open() bool { return b.Err == nil && !b.Existed }

// existing returns those of the tasks that exist, by ID. It sorts ids.
func (d *Dispatcher) existing(ctx context.Context, ids []string) (map[string]existingTask, error) {
	slices.Sort(ids)
	found := map[string]existingTask{}
	for part := range slices.Chunk(slices.Compact(ids), lookStep) {
		seen, err := (retained{d}).Look(ctx, part)
		if err != nil {
			return nil, err
		}
		for i, s := range seen {
			if s.Exists {
				found[part[i]] = existingTaskOf(&s)
			}
		}
	}
	return found, nil
}

// refuseDependent refuses the i-th task of a batch if a dependency that precedes it was refused. It
// reports whether it did. graph is the result of waits.Graph.
func refuseDependent(batch []Enqueuing, graph []waits.Edges, i int) bool {
	if graph == nil || !batch[i].open() {
		return false
	}
	for _, j := range graph[i].Earlier {
		switch err := batch[j].Err; {
		case errors.Is(err, ErrDraining) || errors.Is(err, ErrNotHome): // both are sent elsewhere
			batch[i].Err = err
		case err != nil:
			batch[i].Err = waits.Refused(batch[j].Task.ID, err)
			return true
		}
	}
	return batch[i].Err != nil
}

// RefuseSuccessors is for a caller that enqueues a batch in parts. It refuses those of the tasks from
// an index on that must not be stored without an earlier one that was refused. graph is the result
// of waits.Graph.
func (d *Dispatcher) RefuseSuccessors(batch []Enqueuing, graph []waits.Edges, from int) {
	var broken brokenLines
	for i := range batch {
		if err := broken.next(d, batch, i); i >= from && !refuseDependent(batch, graph, i) && batch[i].open() {
			batch[i].Err = err
		}
	}
}

// beginWaits looks for the dependencies of the new tasks of a batch, which is on disk. Only the
// write shows some refusals, such as a conflict with a task of another balancer. The dependents of
// such a task were stored with it, and are deleted again.
func (d *Dispatcher) beginWaits(ctx context.Context, batch []Enqueuing, graph []waits.Edges, succeeded *successes) {
	defer succeeded.memory.Release()
	var deletion *group
	d.mu.Lock()
	for i := range batch {
		b := &batch[i]
		if b.Task.After() == nil || !b.open() {
			continue
		}
		ref, _ := d.state.Find(b.Task.ID)
		if _, waiting := d.state.Dependencies.Waiting(ref); waiting == nil {
			continue // it was cancelled, or has expired
		}
		if !refuseDependent(batch, graph, i) {
			succeeded.beginWait(ref, &b.Task)
		} else if r := d.state.Record(ref); d.state.Dependencies.Withdraw(d.now(), ref) {
			deletion = d.takeBack(r)
		}
	}
	d.settle()
	d.mu.Unlock()
	if deletion != nil {
		_ = deletion.await(ctx) // after an error, the next write repeats it
	}
	d.unconfirmed.confirm(batch)
}

// waitingTask describes a task that waits for these dependencies.
func waitingTask(s *balance.State, ref balance.Ref, after *task.After) waits.Task {
	info, _ := s.RunInfo(ref)
	t := waits.Task{Key: waitKey(ref), ID: info.ID, Owner: info.Owner, After: after, Enqueued: s.Enqueued(ref)}
	if info.Parent.CleanUp {
		t.Parent = new(info.Parent)
	}
	return t
}

func waitKey(ref balance.Ref) uint64 { return ticket(ref, 0).Task }

// await carries out balance.Await. The caller holds d.mu.
func (d *Dispatcher) await(e *balance.Effect) {
	if _, after := d.state.Dependencies.Waiting(e.Ref); after != nil {
		d.waits.Add(waitingTask(d.state, e.Ref, after))
	}
}

// Dependencies returns the dependencies of a stored task, in their order, with the outcomes that
// it has copied; none if its notes are damaged. The error is ErrTaskNotFound or a *StoreError.
func (d *Dispatcher) Dependencies(ctx context.Context, r *task.Record) ([]task.Input, error) {
	notes, err := (holder{d}).Notes(ctx, task.DependencyNotes(r.ID))
	if err != nil {
		return nil, err
	}
	if len(notes[r.ID]) == 0 && !r.Damaged() {
		return nil, ErrTaskNotFound
	}
	inputs, _ := task.ParseInputs(notes[r.ID], r.After().Count) // the task fails of that, and must still be shown
	return inputs, nil
}

// PlanRetry returns the tasks that must be retried before r; see waits.PlanRetry.
func (d *Dispatcher) PlanRetry(ctx context.Context, r *task.Record) ([][]*task.Record, error) {
	return waits.PlanRetry(ctx, repairable{holder{d}}, r)
}

// FailedDependencies returns those tasks of PlanRetry that r names itself.
func (d *Dispatcher) FailedDependencies(ctx context.Context, r *task.Record) ([]*task.Record, error) {
	return waits.FailedDependencies(ctx, repairable{holder{d}}, r)
}

// holder implements waits.Holder. Each read blocks for at most StoreLimit, and its error is a
// *StoreError.
type holder struct{ d *Dispatcher }

func (h holder) Resolve(resolved []waits.Resolution) {
	for part := range slices.Chunk(resolved, lookStep) {
		h.d.mu.Lock()
		now := h.d.now()
		var children []balance.Ref
		for _, r := range part {
			if r.Role == waits.Parent {
				children = append(children, (Ticket{Task: r.Key}).ref())
			}
		}
		h.d.state.ParentEnded(now, children)
		for _, r := range part {
			switch ref := (Ticket{Task: r.Key}).ref(); {
			case r.Role == waits.Child:
				h.d.state.ResolveChild(now, ref, r.Index, r.Ending)
			case r.Role == waits.Dependency:
				h.d.state.Dependencies.Resolve(now, ref, r.Index, r.Ending)
			}
		}
		h.d.settle()
		h.d.mu.Unlock()
	}
}

func (h holder) Overtakers(keys []uint64) []uint64 {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(keys), func(key uint64) bool { return !h.d.state.Dependencies.Overtakes((Ticket{Task: key}).ref()) })
}

func (h holder) Ahead(ctx context.Context, id string, stored *task.Record) string {
	if stored != nil && stored.State == task.Scheduled { // it is cold, or another balancer holds it
		if h.d.LineKind(stored.Function) != task.NoLine {
			if x, err := h.d.allTasks().ExplainTask(ctx, id); err == nil {
				return x.Line.ID
			}
		}
		return ""
	}
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	return h.d.state.FirstBefore(id)
}

func (h holder) Get(ctx context.Context, id string) (*task.Record, error) {
	return h.d.loadRecord(ctx, id)
}

func (h holder) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	if len(q.TaskIDs) == 0 {
		return nil, nil
	}
	notes, err := h.d.lookups.Notes(ctx, q)
	if err != nil {
		return nil, &StoreError{err}
	}
	return notes, nil
}

func (h holder) Look(ctx context.Context, ids []string) ([]waits.Sighting, error) {
	seen, places := make([]waits.Sighting, len(ids)), map[string]int{}
	var unknown []string
	h.d.mu.Lock()
	now := h.d.now()
	for i, id := range ids {
		if owner, held := h.d.state.Owner(id); held {
			seen[i] = waits.Sighting{Exists: true, Owner: owner, InLine: h.d.state.InLine(id)}
			ref, _ := h.d.state.Find(id)
			_, seen[i].Waiting = h.d.state.Dependencies.Waiting(ref)
			info, _ := h.d.state.RunInfo(ref)
			seen[i].Enqueued, seen[i].Run = h.d.state.Enqueued(ref), info.Run
			seen[i].Life = info.StoredLife
			if h.d.state.MayHide(id) {
				places[id], unknown = i, append(unknown, id)
			}
		} else if r := h.d.committer.unrecorded[id]; r != nil {
			seen[i] = waits.Sighting{Exists: true, Owner: r.Owner, Stored: r}
		} else if r := h.d.state.KeptSuccess(now, id); r != nil && !h.d.shared() { // another balancer may have deleted it
			seen[i] = waits.Sighting{Exists: true, Owner: r.Owner, Stored: r, Whole: true}
		} else {
			places[id], unknown = i, append(unknown, id)
		}
	}
	h.d.mu.Unlock()
	if len(unknown) == 0 {
		return seen, nil
	}
	stored, err := h.d.lookups.GetMany(ctx, unknown)
	if err != nil {
		return nil, &StoreError{err}
	}
	for i := range stored {
		r := &stored[i]
		if s := &seen[places[r.ID]]; !s.Exists || !r.State.Terminal() || !h.d.lapsed(r) { // a new task replaces a lapsed one
			*s = waits.Sighting{Exists: true, Owner: r.Owner, Stored: r}
		}
	}
	return seen, nil
}

// retained is like holder, but sees tasks as clients do: not after their retention has passed.
type retained holder

func (r retained) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	return holder(r).Notes(ctx, q)
}

func (r retained) Look(ctx context.Context, ids []string) ([]waits.Sighting, error) {
	return r.d.lookKept(ctx, ids, task.FinishedStates)
}

// lookKept is holder.Look, but does not see tasks in these states after their retention has passed.
func (d *Dispatcher) lookKept(ctx context.Context, ids []string, states task.States) ([]waits.Sighting, error) {
	seen, err := (holder{d}).Look(ctx, ids)
	if err != nil {
		return nil, err
	}
	var finished []*task.Record
	for _, s := range seen {
		if s.Stored != nil && states.Has(s.Stored.State) {
			finished = append(finished, s.Stored)
		}
	}
	gone, err := retained{d}.gone(ctx, finished)
	for i := range seen {
		if gone[ids[i]] {
			seen[i] = waits.Sighting{}
		}
	}
	return seen, err
}
