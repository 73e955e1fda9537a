package explain

import (
	"context"
	"fmt"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/text/shell"
)

// SavesReader reads the notes of tasks; see dispatch.Dispatcher.
type SavesReader interface {
	StoredSaves(ctx context.Context, q task.NoteQuery, valueBytes int) (*task.Saves, error)
}

// ReadKeptReplay returns task.Record.KeptReplay, and reads the store only if that can find anything. r must have its
// attempts.
func ReadKeptReplay(ctx context.Context, store SavesReader, r *task.Record) (*task.KeptReplay, error) {
	if !r.MayReplayFailure() {
		return nil, nil
	}
	saves, err := store.StoredSaves(ctx, task.StepNotes(r.ID, 0, task.MaxSteps-1), 0)
	if err != nil {
		return nil, err
	}
	log := r.Run().Failures
	events, err := store.StoredSaves(ctx, log.Notes(r.ID), 0)
	if err != nil {
		return nil, err
	}
	return r.KeptReplay(saves.Steps, events.FailedSteps(saves.Steps)), nil
}

// explainKeptReplay says, after a space, that an unfinished task only replays a kept failure, and names both cures.
func (s *Explainer) explainKeptReplay(ctx context.Context, r *task.Record) string {
	if !s.SeesStepErrors {
		return ""
	}
	replay, err := ReadKeptReplay(ctx, s.Backend, r)
	if err != nil || replay == nil {
		return "" // the explanation is right without it
	}
	names := task.FewNames(replay.Steps)
	text := fmt.Sprintf(" Attempt %d has saved no step, and has only replayed the kept failure of %s.", replay.Attempt, names)
	if replay.IsCause {
		text = fmt.Sprintf(" Attempt %d has failed with the kept failure of %s.", replay.Attempt, names)
	}
	text += " The step is not called again, because the handler has gone on after its failure." +
		" If nothing else has done the step's work, " + problem.KeptCure + "."
	cancel := shell.Command("cancel", []string{r.ID})
	if r.Run().CleanUps > 0 { // only the ended task shows from which name a retry can continue
		return text + fmt.Sprintf(" Or use %s, which starts its clean-ups, and then %s for the retry with --repeat.",
			cancel, shell.Command("explain", []string{r.ID}))
	}
	retry := shell.Command("retry", []string{r.ID}, "--repeat", replay.Steps[0])
	return text + fmt.Sprintf(" Or repeat the step once: use %s, and then %s.", cancel, retry)
}
