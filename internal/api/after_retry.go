package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// retrier retries tasks with their dependencies, for one call. It retries no task twice, also if
// that fails again meanwhile. Its methods may be called concurrently.
type retrier struct {
	backend TaskBackend
	rights  *changeRights
	// bulk leaves out tasks whose dependencies stand in lines, since it takes them in any order.
	bulk bool
	// include also retries the dependents; dry changes nothing.
	include, dry bool
	// keepsCancelled is set while the dependents are retried. mayRetry then refuses a dependency that
	// was cancelled by hand.
	keepsCancelled bool
	// graph holds a value while dependencies are retried, so that tasks of one graph don't all search it.
	graph chan struct{}
	done  sync.Map // the owners of the tasks that were retried, by their IDs
	// overtaken counts the listed tasks that a newer one has outdated since the listing.
	overtaken atomic.Int64
	// refused counts the tasks that listed has left out.
	refused atomic.Int64
	// selection is nil unless bulk is set.
	selection *selection
	// finishedAfterCount reports whether a dependency or a dependent has ended after the dry run of a bulk retry. It
	// is nil unless bulk is set.
	finishedAfterCount func(*task.Record) bool
	// ancestors has the IDs of those that a childRepair has retried, the parent first.
	ancestors []string
	// deletedRelatives has the task.RetryPlan.DeletedChildren of the highest of them.
	deletedRelatives []string
}

func newRetrier(backend TaskBackend, include bool) *retrier {
	return &retrier{backend: backend, rights: newChangeRights(backend), include: include, graph: make(chan struct{}, 1)}
}

// dependencies retries the dependencies of a task that did not succeed, each before its dependents.
// It changes nothing unless the caller may submit all of them.
func (r *retrier) dependencies(ctx context.Context, root *task.Record) error {
	if err := r.mayRetryChild(ctx, root); err != nil || root.Open() == 0 || !root.State.Terminal() {
		return err
	}
	r.graph <- struct{}{}
	defer func() { <-r.graph }()
	if r.did(root.ID) {
		return nil
	}
	steps, err := r.backend.PlanRetry(ctx, root)
	if err != nil {
		return err
	}
	all, ordered := slices.Concat(steps...), false
	for _, dependency := range all {
		inLine, err := r.mayRetry(ctx, dependency)
		if ordered = ordered || inLine; err != nil {
			return err
		}
	}
	if ordered { // each gets a new place in its line, so one at a time, as they were enqueued
		slices.SortStableFunc(all, func(a, b *task.Record) int { return cmp.Or(a.Enqueued.Compare(b.Enqueued), cmp.Compare(a.Seq, b.Seq)) })
		steps = slices.Collect(slices.Chunk(all, 1))
	}
	for _, step := range steps {
		for some := range slices.Chunk(step, maxChanging) {
			if err := r.all(ctx, some); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayRetry returns an error unless a task may be retried as a dependency of another. inLine reports
// whether it takes its turn in a line.
func (r *retrier) mayRetry(ctx context.Context, t *task.Record) (inLine bool, _ error) {
	if err := r.rights.check(ctx, t, restart); err != nil {
		return false, err
	}
	if err := r.mayRetryChild(ctx, t); err != nil {
		return false, err
	}
	if err := t.CheckPlainRetry(); err != nil && task.RetryableStates.Has(t.State) {
		return false, err
	}
	if err := r.checkLimits(ctx, t); err != nil {
		return false, err
	}
	if r.bulk && r.finishedAfterCount(t) {
		return false, NewRefusal(codes.FailedPrecondition, reason.DependencyFailed,
			"its dependency "+t.ID+" has ended after the dry run")
	}
	if r.keepsCancelled && t.Reason() == task.ReasonTaskCancelled && !r.did(t.ID) {
		return false, NewRefusal(codes.FailedPrecondition, reason.DependencyFailed, "its dependency "+t.ID+" was cancelled by hand")
	}
	line := r.backend.LineKind(t.Function)
	replaced, err := r.backend.Outdated(ctx, t)
	if err != nil {
		return false, err
	}
	if replaced || line != task.NoLine && (!line.TakesTurns() || r.bulk) {
		return false, outOfOrder(t.ID)
	}
	return line.TakesTurns(), nil
}

func outOfOrder(dependency string) error {
	return NewRefusal(codes.FailedPrecondition, reason.DependencyFailed,
		"its dependency "+dependency+", or a child of it, would run after newer tasks of its key; if it should, retry that task first")
}

// mayRetryChild refuses a child that the end of its parent would cancel again. A bulk retry leaves all
// children to their parents, since it may be about to retry these.
func (r *retrier) mayRetryChild(ctx context.Context, t *task.Record) error {
	if !t.EndsWithParent() || !task.RetryableStates.Has(t.State) {
		return nil
	}
	if !r.bulk {
		parent, err := r.backend.Task(ctx, t.ParentID())
		if err == nil && t.Parent().Is(parent) && t.Parent().LifeEnded(parent.Run().Life.Number) {
			return NewRefusal(codes.FailedPrecondition, reason.ParentFinished,
				"task "+t.ID+" can't run after its parent has begun again: enqueue a new task")
		}
		if !errors.Is(err, dispatch.ErrTaskNotFound) && (err != nil || t.Parent().Is(parent) && !parent.State.Terminal()) {
			return err
		}
	}
	return NewRefusal(codes.FailedPrecondition, reason.ParentFinished, "task "+t.ID+" can't run after its parent has ended: retry its parent "+t.ParentID())
}

// all retries tasks at the same time, so that the store writes them together.
func (r *retrier) all(ctx context.Context, tasks []*task.Record) error {
	records := make([]task.Record, len(tasks))
	for i, t := range tasks {
		records[i].ID = t.ID
		r.selection.noteDependency(ctx, t)
	}
	return new(bulk).change(ctx, records, func(ctx context.Context, t *task.Record) (bool, error) {
		err := r.one(ctx, t.ID)
		if errors.Is(err, dispatch.ErrOutdated) {
			err = outOfOrder(t.ID)
		}
		return true, err
	})
}

func (r *retrier) one(ctx context.Context, id string) error {
	if r.did(id) {
		return nil
	}
	t, err := r.backend.RetryTask(ctx, id, r.implied(ctx))
	if err == nil {
		r.note(t)
	}
	return err
}

// implied returns the options for a task that the caller has not named.
func (r *retrier) implied(ctx context.Context) dispatch.RetryOptions {
	return dispatch.RetryOptions{UnlessOutdated: true, DryRun: r.dry, Limits: admission.From(ctx).RetryLimits()}
}

func (r *retrier) note(t *task.Record) { r.done.Store(t.ID, t.Owner) }

func (r *retrier) did(id string) bool {
	_, done := r.done.Load(id)
	return done
}

// retried returns the IDs and owners of the tasks that were retried.
func (r *retrier) retried() (tasks []task.Record) {
	r.done.Range(func(id, owner any) bool {
		tasks = append(tasks, task.Record{Task: task.Task{ID: id.(string), Owner: owner.(string)}})
		return true
	})
	return tasks
}

// listed retries a task of a listing with its dependencies, and reports whether it did. It leaves
// out a task whose dependencies can't be retried.
func (r *retrier) listed(ctx context.Context, t *task.Record) (bool, error) {
	err := r.dependencies(ctx, t)
	if leavesOut(err) {
		r.refused.Add(1)
		return false, nil
	}
	if err == nil {
		err = r.one(ctx, t.ID)
	}
	_, damaged := errors.AsType[*dispatch.RefusedError](err)
	if damaged || exceedsLimits(err) || errors.Is(err, task.ErrAuthorizationErased) {
		r.refused.Add(1)
		return false, nil
	}
	if errors.Is(err, dispatch.ErrOutdated) {
		r.overtaken.Add(1)
		return false, nil
	}
	if errors.Is(err, dispatch.ErrNotFinished) { // perhaps it is being retried as a dependency
		r.graph <- struct{}{}
		defer func() { <-r.graph }()
		return r.did(t.ID), nil
	}
	return err == nil, err
}

// leavesOut reports whether an error of a task's dependencies concerns that task alone, and for good.
func leavesOut(err error) bool {
	refused, is := errors.AsType[*refusal](Refuse(err))
	return is && refused.retryAfter == 0
}
