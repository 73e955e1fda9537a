package api

import (
	"context"
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
)

// addStepErrors copies the error of each step that has backed off from the attempts of r to the attempts of t. End
// users don't get these errors.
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

// readWithValueOf reads the saves of a task, and includes only the value of the named step. For a receive, it includes
// the value of the signal that the receive has taken.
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
