package api

import (
	"context"
	"errors"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// cleanUpFinder finds out whether a task is a clean-up (a compensating task, such as a refund) or descends from one. It
// lives for one API call, and caches the ancestors that it reads. Its methods may be called concurrently.
type cleanUpFinder struct {
	backend   TaskBackend
	ancestors sync.Map // the cache: task ID to ancestor
}

// ancestor has the fields of a task that a cleanUpFinder caches. It is zero for a deleted task.
type ancestor struct {
	parent   task.Parent
	function string
	state    task.State
}

func ancestorOf(r *task.Record) ancestor { return ancestor{r.Run().Parent, r.Function, r.State} }

// find returns r if r is a clean-up (a compensating task), or else the nearest clean-up among the ancestors of r. It
// returns nil if there is none.
func (f *cleanUpFinder) find(ctx context.Context, r *task.Record) (*ancestor, error) {
	a := ancestorOf(r)
	for range task.MaxDepth + 1 { // bound the walk: children that outlive their parents can form a chain of any length
		if a.parent.CleanUp {
			return new(a), nil
		}
		if !task.IsChildID(a.parent.ID) { // a top-level parent can't be a compensating task, so skip reading it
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

// owedStates are the states in which a clean-up (a compensating task) has not done its work yet. Cancelled is not among
// them, since a cancelled clean-up is no longer wanted.
const owedStates = task.UnfinishedStates | 1<<task.Failed | 1<<task.Expired

// spares reports whether a bulk cancel or delete must skip r, to protect a clean-up (a compensating task) that has yet
// to succeed. Both the clean-up and its descendants are protected. `named` is the function in the request's filter, if
// any. Naming a clean-up's function lifts the protection: a filter for "refund" does remove pending refunds.
func (f *cleanUpFinder) spares(ctx context.Context, r *task.Record, named string) (bool, error) {
	cleanUp, err := f.find(ctx, r)
	if cleanUp == nil || cleanUp.function == named {
		return false, err
	}
	return owedStates.Has(cleanUp.state) || !r.State.Terminal(), nil
}

// unfinishedOf returns an unfinished clean-up (a compensating task) of the workflow `run`, if that workflow has ended
// without success. In all other cases it returns nil. Unless `since` is zero, a clean-up that has ended after that time
// counts too.
//
// The caller must not delete a workflow that has such a clean-up. The balancer holds a clean-up back until the
// workflow's handlers have stopped, and needs the workflow's record to do so. If the record were deleted, a refund
// could start before the payment that it should undo.
func (f *cleanUpFinder) unfinishedOf(ctx context.Context, run *task.Record, since time.Time) (*task.Record, error) {
	if run.Run().CleanUps == 0 || !task.RetryableStates.Has(run.State) {
		return nil, nil
	}
	q := task.Query{Parent: run.ID, ParentTask: run, Among: task.UnfinishedStates, Limit: maxPage}
	if !since.IsZero() {
		q.Among |= task.FinishedStates
	}
	for {
		page, next, err := f.backend.ListTasks(ctx, q)
		for i := range page {
			endedBefore := page[i].State.Terminal() && page[i].Finished.Before(since)
			if page[i].IsCleanUp() && !endedBefore {
				return &page[i], nil
			}
		}
		if err != nil || next == "" {
			return nil, err
		}
		q.Before = next
	}
}
