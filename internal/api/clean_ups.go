package api

import (
	"context"
	"errors"
	"sync"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// cleanUpFinder finds the clean-up that a task belongs to. It serves one call, and reads each ancestor once. Its
// methods may be called concurrently.
type cleanUpFinder struct {
	backend   TaskBackend
	ancestors sync.Map // an ancestor for each ID
}

// ancestor is what a cleanUpFinder keeps of a task. It is zero for a deleted task.
type ancestor struct {
	parent   task.Parent
	function string
	state    task.State
}

func ancestorOf(r *task.Record) ancestor { return ancestor{r.Run().Parent, r.Function, r.State} }

// find returns the clean-up that r is or descends from, or nil.
func (f *cleanUpFinder) find(ctx context.Context, r *task.Record) (*ancestor, error) {
	a := ancestorOf(r)
	for range task.MaxDepth + 1 { // a chain of detached children may have no end
		if a.parent.CleanUp {
			return new(a), nil
		}
		if !task.IsChildID(a.parent.ID) { // each clean-up is a child
			break
		}
		var err error
		a, err = f.read(ctx, a.parent.ID)
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (f *cleanUpFinder) read(ctx context.Context, id string) (ancestor, error) {
	if known, is := f.ancestors.Load(id); is {
		return known.(ancestor), nil
	}
	var a ancestor
	r, err := f.backend.Task(ctx, id)
	switch {
	case err == nil:
		a = ancestorOf(r)
	case !errors.Is(err, dispatch.ErrTaskNotFound) && !errors.Is(err, dispatch.ErrDamaged):
		return a, err
	}
	f.ancestors.Store(id, a)
	return a, nil
}

// owedStates are those of a clean-up whose work is still to be done. A cancelled one is not wanted.
const owedStates = task.UnfinishedStates | 1<<task.Failed | 1<<task.Expired

// spares reports whether a bulk call must leave r alone, because r is a clean-up or a part of one whose work is still
// to be done. named is the function in the call's filter, whose own clean-ups are not spared.
func (f *cleanUpFinder) spares(ctx context.Context, r *task.Record, named string) (bool, error) {
	cleanUp, err := f.find(ctx, r)
	if cleanUp == nil || cleanUp.function == named {
		return false, err
	}
	return owedStates.Has(cleanUp.state) || !r.State.Terminal(), nil
}

// unfinishedOf returns an unfinished clean-up that the end of a run has released, or nil. Without the run's record,
// that clean-up would not wait for the run's handlers, and could come before the step that it undoes.
func (f *cleanUpFinder) unfinishedOf(ctx context.Context, run *task.Record) (*task.Record, error) {
	if run.Run().CleanUps == 0 || !task.RetryableStates.Has(run.State) {
		return nil, nil
	}
	q := task.Query{Parent: run.ID, ParentTask: run, Among: task.UnfinishedStates, Limit: maxPage}
	for {
		page, next, err := f.backend.ListTasks(ctx, q)
		for i := range page {
			if page[i].IsCleanUp() {
				return &page[i], nil
			}
		}
		if err != nil || next == "" {
			return nil, err
		}
		q.Before = next
	}
}
