package api

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
)

// changeKind is the kind of change that an API request makes to a stored task.
type changeKind int

const (
	// removal cancels or deletes the task.
	removal changeKind = iota
	// restart retries or reschedules the task. task.RetryLimits further restricts which steps a retry may repeat.
	restart
	// reply sends the task a signal, or supplies the outcome of a manual task (a task that no worker runs).
	reply
)

// changeRights decides, during one API request, which tasks the caller may change. It is safe for concurrent use.
type changeRights struct {
	cleanUps cleanUpFinder
}

func newChangeRights(backend TaskBackend) *changeRights {
	return &changeRights{cleanUpFinder{backend: backend}}
}

// check returns nil if the caller may make this kind of change to r. Every call that changes a stored task uses check.
// An error is either a refusal, for which isForbidden reports true, or a failure of the store.
//
// An end user (a user of an app, who calls with a JWT) owns all tasks of their workflow, but may change only some of
// them. The reason is that the workflow's handler starts child tasks and clean-ups (compensating tasks) with its own
// permissions, which the user may lack.
//
// The table shows what an end user may do, with a column for each changeKind. "needs submit" means that the user must
// have the permission "submit" for the task's function, and likewise for "answer". A callback is a task that the
// balancer enqueues when another task ends.
//
//	                            removal         restart         reply
//	a task that the user sent   yes             needs submit    needs answer
//	a child or a callback       needs submit    needs submit    needs answer
//	a clean-up, or its child    no              no              no
//
// Owners other than end users follow the first row for all their tasks. So do end users whose principal has
// "change_children: true" in the auth file.
func (c *changeRights) check(ctx context.Context, r *task.Record, kind changeKind) error {
	who := admission.From(ctx)
	err := checkAsOwner(who, r, kind)
	if err != nil || who.ChangesChildren() {
		return err
	}
	isUnneeded := r.IsCleanUp() && r.State == task.Cancelled && r.Reason() == task.CancelParentSucceeded
	if isUnneeded && kind == removal { // allowed, since the user could otherwise not delete the succeeded run
		return nil
	}
	cleanUp, err := c.cleanUps.find(ctx, r)
	if err != nil {
		return err
	}
	const remedy = `: change its run instead, or ask an administrator, ` +
		`who can also give the principal "change_children: true" in the auth file`
	if cleanUp != nil {
		return NewRefusal(codes.PermissionDenied, reason.MayNotAdminister, "an end user may not change a clean-up"+remedy)
	}
	isStartedForUser := r.Parent() != nil || task.IsCallbackID(r.ID)
	if kind == removal && isStartedForUser && who.MaySubmit(r.Function) != nil {
		return NewRefusal(codes.PermissionDenied, reason.MayNotSubmit,
			"an end user who may not submit "+r.Function+" may not change this part of a run"+remedy)
	}
	return nil
}

// checkAsOwner checks the basic permissions for changing the task r, such as being its owner or an administrator. The
// users of an app, who call with a JWT, must also pass stricter checks for child tasks, which are made separately.
func checkAsOwner(who *admission.Caller, r *task.Record, kind changeKind) error {
	if kind == reply {
		return who.MayAnswer(r.Function, r.Owner)
	}
	if isAdministrator(who) {
		return nil
	}
	err := who.MayChange(r.Owner)
	if err != nil || kind == removal {
		return err
	}
	return mayCause(who, &r.Task)
}

// checkID is like check, but first reads the task with this ID.
func (c *changeRights) checkID(ctx context.Context, id string, kind changeKind) error {
	if isAdministrator(admission.From(ctx)) {
		return nil
	}
	r, err := seen(ctx, c.cleanUps.backend, id)
	if err != nil {
		return err
	}
	return c.check(ctx, r, kind)
}

func isAdministrator(who *admission.Caller) bool { return who.MayChange("") == nil }

func isForbidden(err error) bool {
	refused, is := errors.AsType[*refusal](Refuse(err))
	return is && refused.code == codes.PermissionDenied
}
