package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
	"reparto/internal/wire/loop"
)

const (
	maxDependents = 50_000 // that one call retries or counts
	// maxAfterCaller is how long a retry goes on after its caller has left.
	maxAfterCaller = 10 * time.Second
	// maxCountTime is how long a retry that does not include the dependents looks for them.
	maxCountTime = 2 * time.Second
)

// mayInclude returns an error if the dependents must be retried, and the store can't find any. It asks
// for those of the task with this ID.
func (r *retrier) mayInclude(ctx context.Context, id string) error {
	if !r.include {
		return nil
	}
	_, err := r.backend.Cancelled(ctx, []task.Record{{Task: task.Task{ID: id}}}, 1)
	return err
}

// outlasting returns the context for the changes of a call. If it includes the dependents, it ends a
// while after ctx: a repeat would no longer select the retried tasks, and so miss their dependents.
func (r *retrier) outlasting(ctx context.Context) (context.Context, context.CancelFunc) {
	if !r.include || r.dry {
		return ctx, func() {}
	}
	changing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		loop.Sleep(changing, maxAfterCaller)
		cancel()
	})
	return changing, func() { stop(); cancel() }
}

// dependents retries or counts the tasks that are cancelled because of the retried ones, except those
// that the call has selected itself. It returns nil if there are none.
func (r *retrier) dependents(ctx context.Context, selected func(*task.Record) bool) (*pb.RetriedDependents, error) {
	roots := r.retried()
	found, whole, err := r.findDependents(ctx, roots)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(d waits.Dependent) bool { return r.did(d.ID) || selected(d.Record) })
	if len(found) == 0 && whole {
		return nil, nil
	}
	if r.include {
		if err := r.retryDependents(ctx, found); err != nil {
			return nil, err
		}
	}
	to := &pb.RetriedDependents{Incomplete: !whole}
	named := map[string]bool{}
	continueWith := func(id string) {
		if !named[id] && len(named) < maxBulk {
			named[id], to.ContinueTaskIds = true, append(to.ContinueTaskIds, id)
		}
	}
	for _, d := range found {
		switch {
		case r.did(d.ID):
			to.Retried++
		case r.include:
			to.Left++
			continueWith(d.ID)
		default:
			to.Left++
			continueWith(d.Root)
		}
	}
	for i := 0; !whole && i < len(roots); i++ {
		continueWith(roots[i].ID)
	}
	return to, nil
}

// findDependents returns the cancelled dependents of the retried tasks, and whether these are all. A
// search that only counts does not fail the retry, which has happened.
func (r *retrier) findDependents(ctx context.Context, roots []task.Record) (found []waits.Dependent, whole bool, err error) {
	if !r.include {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxCountTime)
		defer cancel()
	}
	found, err = r.backend.Cancelled(ctx, roots, maxDependents)
	if whole = err == nil && len(found) < maxDependents; !r.include {
		err = nil
	}
	return found, whole, err
}

// retryDependents retries those of the tasks that may be retried as a part of a graph. Tasks in lines
// get their places as they were enqueued.
func (r *retrier) retryDependents(ctx context.Context, found []waits.Dependent) error {
	var tasks []task.Record
	step := maxChanging
	r.keepsCancelled = true
	for _, d := range found {
		inLine, err := r.mayRetry(ctx, d.Record)
		if err != nil {
			continue // it is counted as left
		}
		if tasks = append(tasks, *d.Record); inLine {
			step = 1
		}
	}
	if r.dry {
		trial := newDryRetry(r)
		for i := range tasks {
			if _, err := trial.listed(ctx, &tasks[i]); err != nil {
				return err
			}
		}
		return nil
	}
	slices.SortStableFunc(tasks, func(a, b task.Record) int { return cmp.Or(a.Enqueued.Compare(b.Enqueued), cmp.Compare(a.Seq, b.Seq)) })
	for some := range slices.Chunk(tasks, step) {
		if err := new(bulk).change(ctx, some, r.listed); err != nil {
			return err
		}
	}
	return nil
}
