package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// ancestorDelay is the longest that retried ancestors wait for the retry of their child.
const ancestorDelay = 15 * time.Second

// childRepair retries a child with options, although its parent has ended. A child runs only below unfinished
// ancestors, so these are retried first. They wait meanwhile, or their handlers would retry the child without the
// options. If the balancer dies in between, the run has had a plain retry.
type childRepair struct {
	graph *retrier
	child *task.Record
	// ancestors are the child's ancestors that have ended, the parent first.
	ancestors []*task.Record
}

// planRepair returns nil unless a retry must include the ancestors of its task. It changes nothing.
func (r *retrier) planRepair(ctx context.Context, t *task.Record, opt dispatch.RetryOptions) (*childRepair, error) {
	parentCanRetry := opt.IsPlain() && t.CheckPlainRetry() == nil
	if parentCanRetry || !task.RetryableStates.Has(t.State) {
		return nil, nil
	}
	c := &childRepair{graph: r, child: t}
	for below := t; below.EndsWithParent() && below.State.Terminal(); {
		parent, err := r.backend.Task(ctx, below.ParentID())
		if errors.Is(err, dispatch.ErrTaskNotFound) {
			return nil, c.refuse("its ancestor %s was deleted: enqueue a new task", below.ParentID())
		}
		if err != nil {
			return nil, err
		}
		if below == t && !parent.State.Terminal() {
			break
		}
		if err := c.add(ctx, parent, below.ID); err != nil {
			return nil, err
		}
		below = parent
	}
	if len(c.ancestors) == 0 {
		return nil, nil
	}
	opt.DryRun = true
	if _, err := r.backend.RetryTask(ctx, t.ID, opt); err != nil {
		return nil, err
	}
	return c, c.planAncestors(ctx)
}

// planAncestors records the deleted children that a plain retry of the highest ancestor would start anew.
func (c *childRepair) planAncestors(ctx context.Context) error {
	top := c.ancestors[len(c.ancestors)-1]
	h, err := c.graph.backend.History(ctx, top, admission.From(ctx).RetryLimits())
	if errors.Is(err, dispatch.ErrDamaged) { // the repair of a sibling has retried it, and it has saved more
		return nil
	}
	if err != nil {
		return err
	}
	p, err := h.Plan(task.Retry{})
	if err != nil {
		return err
	}
	for _, name := range p.DeletedChildren {
		c.graph.deletedRelatives = append(c.graph.deletedRelatives, top.ID+task.Inside+name)
	}
	if len(p.Unread) > 0 {
		_, err = c.graph.backend.RetryTask(ctx, top.ID, dispatch.RetryOptions{DryRun: true, Limits: h.Limits})
		return c.ancestorError(ctx, top, err)
	}
	return nil
}

// refuseUntilRetried refuses the repair, and advises the retry of an ancestor.
func (c *childRepair) refuseUntilRetried(ctx context.Context, a *task.Record, problem string) error {
	h, err := c.graph.backend.History(ctx, a, admission.From(ctx).RetryLimits())
	if err != nil {
		return err
	}
	purpose := "task " + c.child.ID + " can't run again, since its ancestor " + a.ID + " " + problem + " first use"
	return NewRefusal(codes.FailedPrecondition, reason.ParentFinished, h.AdviseResumption(purpose))
}

// add checks that an ancestor still needs the child with this ID. An ancestor that has ended joins the repair, provided
// that the caller may retry that ancestor directly.
func (c *childRepair) add(ctx context.Context, a *task.Record, childID string) error {
	backend := c.graph.backend
	saves, err := backend.StoredSaves(ctx, task.StepNotes(a.ID, 0, task.MaxSteps-1), 0)
	switch {
	case err != nil:
		return err
	case a.State == task.Succeeded || !saves.NeedsChild(childID):
		return c.refuse("its ancestor %s has gone on without it, and may have done its work in another way", a.ID)
	case !a.State.Terminal():
		return nil
	case a.Reason() == task.ReasonTaskCancelled:
		return c.refuseUntilRetried(ctx, a, "was cancelled by hand:")
	}
	if err := c.graph.rights.check(ctx, a, restart); err != nil {
		return err
	}
	_, err = backend.RetryTask(ctx, a.ID, dispatch.RetryOptions{DryRun: true, UnlessOutdated: true})
	c.ancestors = append(c.ancestors, a)
	return c.ancestorError(ctx, a, err)
}

// ancestorError turns the error of an ancestor's retry into the error of the repair. It returns nil if the repair can
// continue.
func (c *childRepair) ancestorError(ctx context.Context, a *task.Record, err error) error {
	switch {
	case errors.Is(err, dispatch.ErrNotFinished): // the repair of a sibling has retried it
		return nil
	case errors.Is(err, dispatch.ErrOutdated):
		return c.refuseUntilRetried(ctx, a, "would run after newer tasks of its key: if it should,")
	}
	return err
}

func (c *childRepair) refuse(format string, args ...any) error {
	message := "task " + c.child.ID + " can't run again, since " + fmt.Sprintf(format, args...)
	return NewRefusal(codes.FailedPrecondition, reason.ParentFinished, message)
}

// run retries the ancestors from the highest one down, because a task is cancelled below a finished parent. Then it
// retries the child, and returns it.
func (c *childRepair) run(ctx context.Context, opt dispatch.RetryOptions) (*task.Record, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ancestorDelay) // a caller may leave halfway
	defer cancel()
	backend := c.graph.backend
	delayed := c.graph.implied(ctx)
	delayed.Delay = ancestorDelay
	for _, a := range slices.Backward(c.ancestors) {
		_, err := backend.RetryTask(ctx, a.ID, delayed)
		if refusal := c.ancestorError(ctx, a, err); refusal != nil {
			return nil, refusal
		}
		if err == nil {
			c.graph.note(a)
			c.graph.ancestors = slices.Insert(c.graph.ancestors, 0, a.ID)
		}
	}
	child, err := backend.RetryTask(ctx, c.child.ID, opt)
	if opt.DryRun {
		return child, err
	}
	for _, id := range c.graph.ancestors {
		_, _ = backend.RescheduleTask(ctx, id, task.NewTime{WakeHandler: true}) // otherwise it continues after its delay
	}
	return child, err
}
