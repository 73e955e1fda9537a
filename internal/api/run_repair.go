package api

import (
	"context"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/feature"
)

func (s *Tasks) checkDropSignal(opt dispatch.RetryOptions) error {
	switch {
	case !opt.DropSignal:
		return nil
	case opt.From == "":
		return Invalid("from_name", "is missing beside drop_signal; name the receive that has taken the signal")
	}
	return s.needFeature(feature.DropSignal)
}

// maybeUndone returns task.Saves.MaybeUndone. Call it before the retry, after which the handler saves more.
func (s *Tasks) maybeUndone(ctx context.Context, id, from string) ([]string, error) {
	if from == "" {
		return nil, nil
	}
	r, err := seen(ctx, s.backend, id)
	if err != nil || r.Run().CleanUps == 0 || !task.RetryableStates.Has(r.State) {
		return nil, err
	}
	saves, err := s.backend.StoredSaves(ctx, task.StepNotes(id, 0, task.MaxSteps-1), 0)
	if err != nil {
		return nil, err
	}
	return saves.MaybeUndone(from), nil
}
