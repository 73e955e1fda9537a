package dispatch

import (
	"cmp"
	"context"
	"slices"

	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
)

// RetryFrom is RetryTask for a task that forgets a name and all that it has saved after it; see task.Rewind. It
// returns a *task.StepError for an unknown name, and while a clean-up of the task has not ended.
func (d *Dispatcher) RetryFrom(ctx context.Context, id, name string) (*task.Record, error) {
	return d.retry(ctx, id, retryOptions{from: name})
}

// planRewind returns nil for a plain retry, if the task may have one.
func (h holder) planRewind(ctx context.Context, r *task.Record, name string) (*task.Rewind, error) {
	if name == "" && r.CheckPlainRetry() == nil {
		return nil, nil
	}
	saves := &task.Saves{}
	if r.HasNotes() {
		var err error
		if saves, err = waits.ReadOutline(ctx, h, task.SaveNotes(r.ID), 0); isDamage(err) {
			return nil, ErrDamaged
		} else if err != nil {
			return nil, err
		}
	}
	if len(saves.Steps) != r.Run().Names || len(saves.Signals) != int(r.Run().Inbox.Signals) {
		return nil, ErrDamaged
	}
	if name == "" { // the saves may give a more helpful refusal
		return nil, cmp.Or(saves.CheckContinues(r.ID, len(saves.Steps)), r.CheckPlainRetry())
	}
	rewind, err := r.Rewind(saves, name)
	if err != nil || !r.HasSaves { // without saves, the name is that of the failed step, and nothing is forgotten
		return nil, err
	}
	return rewind, h.checkCleanUpsEnded(ctx, saves.CleanUpIDs())
}

// checkCleanUpsEnded returns an error if a clean-up could still undo what the next attempt does.
func (h holder) checkCleanUpsEnded(ctx context.Context, all []string) error {
	for ids := range slices.Chunk(all, lookStep) {
		seen, err := h.Look(ctx, ids)
		if err != nil {
			return err
		}
		for i, s := range seen {
			if s.Exists && (s.Stored == nil || !s.Stored.State.Terminal()) {
				return task.StepErrorf(reason.CleanUpBegun,
					"its clean-up %s has not ended, and could undo the repeated steps: wait for it, or cancel it", ids[i])
			}
		}
	}
	return nil
}
