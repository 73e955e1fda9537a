package worker

import (
	"cmp"
	"context"

	"reparto/internal/wire/stopped"
	"reparto/worker/internal/steps"
)

// NoteStop implements stopped.Observer.
func (j *job) NoteStop(ctx context.Context, err error) {
	if !stopped.HasEnded(j) {
		return
	}
	if known := j.stoppedIn.Load(); known == nil || known.Name == "" {
		j.stoppedIn.CompareAndSwap(known, new(stopped.Current(ctx)))
	}
	steps.RunIn(ctx).NoteStop(ctx, err)
}

// voidResult is called if the handler has returned a result. It returns the error that replaces that result, or nil
// if the result counts.
func (j *job) voidResult() error {
	op := j.stoppedIn.Load()
	if op == nil {
		return nil
	}
	j.logVoidResult(*op)
	j.answer.ResultRef = ""
	return context.Cause(j)
}

func (j *job) logVoidResult(op stopped.Operation) {
	j.pool.errorLog.logger().Warn(
		"the handler's result does not count, since an operation has failed for the stop of its attempt",
		"task_id", j.answer.TaskId, "function", j.function, "attempt", j.answer.Attempt,
		"operation", cmp.Or(op.Name, "a request in the background"), "called_at", op.CalledAt, "stop", context.Cause(j))
}
