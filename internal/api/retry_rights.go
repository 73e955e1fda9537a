package api

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// checkOwnersRetry refuses the options of a retry that would give a task's owner, who is no administrator, a power
// that the owner lacks otherwise.
func (s *Tasks) checkOwnersRetry(ctx context.Context, r *task.Record, opt dispatch.RetryOptions) error {
	who := admission.From(ctx)
	if who.IsEndUser() && !opt.Repeat.IsZero() {
		return needsAdministrator("an end user may not repeat a step whose failure the handler has dealt with")
	}
	checksUndone := who.IsEndUser() && opt.From != ""
	if !checksUndone && !opt.DropSignal {
		return nil
	}
	saves, err := s.backend.StoredSaves(ctx, task.SaveNotes(r.ID), 0)
	if err != nil {
		return err
	}
	undone := saves.MaybeUndone(opt.From)
	if checksUndone && len(undone) > 0 {
		const text = "an end user must retry from %q or earlier, since a clean-up may have undone that step"
		return needsAdministrator(fmt.Sprintf(text, undone[0]))
	}
	if opt.DropSignal {
		return mayDropSignal(who, saves, opt.From)
	}
	return nil
}

// mayDropSignal refuses to delete the signal that a receive has taken, unless the caller has sent that signal.
func mayDropSignal(who *admission.Caller, saves *task.Saves, receive string) error {
	for i, taker := range saves.Takers() {
		if taker < 0 || saves.Steps[taker].Name != receive {
			continue
		}
		if saves.Signals[i].Principal != who.Sender() {
			const text = "the caller may not delete another sender's signal, which %q has taken"
			return needsAdministrator(fmt.Sprintf(text, receive))
		}
		return nil
	}
	// The dispatcher would refuse this too, but by then a running task may have taken a signal and ended.
	return task.NoSignalTaken(receive)
}

func needsAdministrator(problem string) error {
	return NewRefusal(codes.PermissionDenied, reason.MayNotAdminister, problem+": ask an administrator")
}
