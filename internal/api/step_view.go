package api

import (
	"context"
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
)

// addStepErrors gives the attempts of t, which was made from r, the errors of the steps that have backed off. End users
// don't get them.
func addStepErrors(who *admission.Caller, t *pb.Task, r *task.Record) {
	if who.IsEndUser() {
		return
	}
	for i := range r.Attempts {
		if a := &r.Attempts[i]; a.StepBacksOff() {
			t.Attempts[i].Failure = failureToWire(a.Failure)
		}
	}
}

// readWithValueOf is StoredSaves with the value of one step, or of the signal that one receive has taken.
func (s *Tasks) readWithValueOf(ctx context.Context, q task.NoteQuery, name string) (*task.Saves, error) {
	saves, err := s.backend.StoredSaves(ctx, q, 0)
	if err != nil {
		return nil, err
	}
	index := slices.IndexFunc(saves.Steps, func(step task.Step) bool { return step.Name == name })
	if index < 0 {
		return saves, nil
	}
	id, step := q.TaskIDs[0], &saves.Steps[index]
	switch taken, took := step.TakenSignal(); {
	case step.Kind.HasUserValue():
		values, err := s.backend.StoredValues(ctx, task.StepNotes(id, index, index))
		step.Value, step.Dropped = values.Steps[index], 0
		return saves, err
	case took && taken < len(saves.Signals):
		signal := &saves.Signals[taken]
		values, err := s.backend.StoredValues(ctx, task.SignalNotes(id, signal.Number, signal.Number))
		signal.Value, signal.Dropped = values.Signals[signal.Number], 0
		return saves, err
	}
	return saves, nil
}
