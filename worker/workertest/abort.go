package workertest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// Cancel ends a task that waits, and runs its clean-ups. It returns their errors. A task that has its outcome stays
// as it is.
func (r *Run) Cancel(ctx context.Context) error {
	finished := false
	r.locked(func() { finished = r.ledger.finished })
	if finished {
		return nil
	}
	return r.abort(ctx, &worker.InputFailure{State: "CANCELLED", Reason: string(reason.Cancelled)})
}

// conclude ends the task if the outcome of a Call is final. It returns err, joined with those of clean-ups.
func (r *Run) conclude(ctx context.Context, err error) error {
	combined := failure.Combine(err)
	switch {
	case err == nil:
		r.locked(func() { r.ledger.finished = true })
		return nil
	case steps.OnlySuspends(err) || combined.Retry == failure.Yes || ctx.Err() != nil:
		return err
	}
	f := combined.Failure()
	outcome := &worker.InputFailure{State: "FAILED", Reason: f.GetReason(), Message: f.GetMessage()}
	if failed := r.abort(ctx, outcome); failed != nil {
		return errors.Join(err, failed)
	}
	return err
}

// abort ends the task without a result, and runs those of its clean-ups that have a handler, oldest first.
func (r *Run) abort(ctx context.Context, why *worker.InputFailure) (err error) {
	var cleanUps []*child
	r.locked(func() {
		l := &r.ledger
		l.finished = true
		for _, name := range l.names {
			if c := l.children[name]; c != nil && c.cleanUp {
				c.task.Inputs = []worker.Input{{ID: l.taskID, Failure: why}}
				cleanUps = append(cleanUps, c)
			}
		}
		l.cleanedUp = len(cleanUps) > 0
	})
	for _, c := range cleanUps {
		if h := r.Children[c.task.Function]; h != nil {
			if _, failed := r.callChild(ctx, h, c); failed != nil {
				err = errors.Join(err, fmt.Errorf("the clean-up %q: %w", c.outcome.GetName(), failed))
			}
		}
	}
	return err
}

// reopen lets a Call continue the task, unless its clean-ups have undone steps.
func (l *ledger) reopen() error {
	if l.cleanedUp {
		return &worker.StepError{
			Reason: string(reason.CleanUpBegun), Message: "the task's clean-ups have undone its steps: call RetryFrom first",
		}
	}
	l.finished = false
	return nil
}

// RetryFrom makes the task forget a name and all that it has saved after it, as client.RetryOptions.From does. The
// next Call repeats these steps, starts new children, takes these signals again and registers its clean-ups anew.
// Failures before the name stay. The name may also be that of the call whose error has ended the last Call,
// or ":end", which forgets nothing. Otherwise the error is a *worker.StepError with the reason STEP_NOT_FOUND.
func (r *Run) RetryFrom(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := &r.ledger
	from := slices.Index(l.names, name)
	isEnd := from < 0 && name == ":end"
	hasFailed := name != "" && name == l.failedStep
	if from < 0 && !isEnd && !hasFailed {
		return &worker.StepError{Name: name, Reason: string(reason.StepNotFound), Message: "the task has no such name"}
	}
	removed := map[string]bool{name: true}
	anchors := []*pb.Step{{Name: name}}
	for i, other := range l.names {
		removed[other] = from >= 0 && i >= from
		if c := l.children[other]; c != nil && c.cleanUp && !removed[other] {
			removed[other], anchors = true, append(anchors, &pb.Step{Name: other})
		}
	}
	for sleep := range l.sleeps {
		for other := range removed {
			if removed[other] && steps.IsTimeoutOf(sleep, other) {
				removed[sleep] = true
			}
		}
	}
	l.remove(removed)
	if !isEnd {
		l.cutJournal(anchors...)
	}
	l.finished, l.cleanedUp, l.keySeed = false, false, nil
	return nil
}

// DropSignal is RetryFrom for a receive, and deletes the signal that it has taken, as client.RetryOptions.DropSignal
// does.
func (r *Run) DropSignal(name string) error {
	taken := func(s *signal) bool { return name != "" && s.GetTakenBy() == name }
	found := false
	r.locked(func() {
		in := &r.ledger.inbox
		if found = name != in.closedBy && slices.ContainsFunc(in.all, taken); found {
			in.deleteIf(taken)
		}
	})
	if !found {
		return &worker.StepError{Name: name, Reason: string(reason.StepNotFound), Message: "it has taken no signal"}
	}
	return r.RetryFrom(name)
}

// RepeatFailed makes the next Call repeat the failed steps and children with these names, or without names all failed
// steps, although the handler has dealt with their errors. An operator does that with client.RetryOptions.
func (r *Run) RepeatFailed(names ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	revision := steps.Revision{RepeatFailed: len(names) == 0}
	for _, name := range names {
		if c := r.ledger.children[name]; c != nil {
			r.ledger.reopenChild(c)
		} else {
			revision.RepeatSteps = append(revision.RepeatSteps, name)
		}
	}
	r.ledger.finishAttempt(steps.Revise(r.ledger.State, revision).End(steps.Exit{}))
}

// reopenChild makes the next wait for a child continue it, if it has ended without success.
func (l *ledger) reopenChild(c *child) {
	ended := c.outcome
	if !c.ended() || ended.GetState() == pb.TaskState_TASK_STATE_SUCCEEDED {
		return
	}
	c.outcome = &pb.Input{Name: ended.GetName(), TaskId: ended.GetTaskId(), Digest: ended.GetDigest()}
	l.Children = append(without(l.Children, map[string]bool{ended.GetName(): true}, (*pb.Input).GetName), c.outcome)
}

// remove takes names out of the ledger.
func (l *ledger) remove(removed map[string]bool) {
	for name := range removed {
		if removed[name] {
			l.bytes -= l.sizes[name]
			delete(l.sizes, name)
			delete(l.children, name)
			delete(l.sleeps, name)
		}
	}
	l.names = without(l.names, removed, func(name string) string { return name })
	l.Steps = without(l.Steps, removed, (*pb.Step).GetName)
	l.Children = without(l.Children, removed, (*pb.Input).GetName)
	l.Signals = without(l.Signals, removed, (*pb.Signal).GetTakenBy)
	for _, s := range l.inbox.all {
		if removed[s.GetTakenBy()] {
			s.TakenBy = ""
		}
	}
	if removed[l.inbox.closedBy] {
		l.inbox.closedBy = ""
	}
}

// cutJournal drops the entries of removed steps from the run journal. A failure stays there only if the call that began
// after it (its anchor) is still known, so anchors lists removed steps that should count as known.
func (l *ledger) cutJournal(anchors ...*pb.Step) {
	state := l.State
	state.Steps = slices.Concat(state.Steps, anchors)
	l.finishAttempt(steps.Revise(state, steps.Revision{Outdated: true}).End(steps.Exit{}))
}

// without returns a copy of a list that lacks the entries with removed names.
func without[T any](list []T, removed map[string]bool, nameOf func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(list), func(entry T) bool { return removed[nameOf(entry)] })
}
