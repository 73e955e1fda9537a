package sim

import (
	"context"
	"slices"

	"reparto/client"
	"reparto/gen/reason"
)

// failedSteps is the part of a story about its caught failures, and about the options of its retries.
type failedSteps struct {
	// repeat is for all further retries of the task by its ID; nil if they are plain.
	repeat  *client.Repeat
	retries []sureRetry
	shown   []client.FailedStep // as of the end, if read
	read    bool
}

// A sureRetry is one that was acknowledged, and that no copy of an earlier call can have overtaken.
type sureRetry struct {
	client.RetryOptions
	// Attempts up to the number before have preceded it, and those above after have followed it.
	before, after int
}

func isUndo(c namedCall) bool { return c.kind == undoBody }

// repeatFailure cancels a run that has caught a failure, and retries it so that it repeats that step.
func (w *world) repeatFailure(ctx context.Context, d dice) {
	var chosen *story
	w.history.locked(func() {
		for _, s := range slices.Backward(w.history.stories) {
			i := slices.IndexFunc(s.calls, isUndo)
			if i >= 0 && s.acked && s.parent == nil && s.failed.repeat == nil && len(s.results(never)) == 0 {
				s.failed.repeat = pick(d, &client.Repeat{All: true}, &client.Repeat{Steps: []string{s.calls[i].name}})
				chosen = s
				return
			}
		}
	})
	if chosen != nil {
		w.actOn(ctx, cancelOne, chosen, d)
		w.actOn(ctx, retryOne, chosen, d)
	}
}

// retryWith retries a task, within an action of the history.
func (w *world) retryWith(
	ctx context.Context, s *story, o client.RetryOptions,
) (client.TaskInfo, *client.Dependents, error) {
	h, retry := w.history, sureRetry{RetryOptions: o}
	var alone bool
	h.locked(func() {
		retry.Repeat = s.failed.repeat
		for _, a := range s.attempts {
			retry.before = max(retry.before, a.number)
		}
		underWay := func(a *action) bool { return a.to == never && slices.Contains(retries, a.kind) && a.reaches(s) }
		alone = s.parent == nil && !slices.ContainsFunc(h.actions[:len(h.actions)-1], underWay)
	})
	info, left, err := w.operator.RetryTaskWith(ctx, s.id, retry.RetryOptions)
	for _, a := range info.Attempts {
		if !a.Ended.IsZero() {
			retry.after = a.Number
		}
	}
	if err == nil && alone && !o.Dependents { // with these, the task itself may not have been retried
		h.locked(func() { s.failed.retries = append(s.failed.retries, retry) })
	}
	return info, left, err
}

// readFailedSteps records those that a finished task shows, if it should have any.
func (w *world) readFailedSteps(s *story) bool {
	var caught bool
	w.history.locked(func() { caught = slices.ContainsFunc(s.calls, isUndo) })
	if !caught {
		return true
	}
	info, err := w.operator.Get(w.ctx, s.id, client.WithSteps())
	w.history.locked(func() { s.failed.shown, s.failed.read = info.FailedSteps, err == nil })
	return err == nil || reasonOf(err) == string(reason.TaskNotFound)
}
