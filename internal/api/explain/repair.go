package explain

import (
	"context"
	"fmt"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// explainRepair returns sentences on what an operator must see to, if a run has ended without success.
func (s *Explainer) explainRepair(ctx context.Context, r *task.Record) (string, error) {
	if !task.RetryableStates.Has(r.State) {
		return "", nil
	}
	var text string
	if p := r.Run().Parent; p.CleanUp && r.State != task.Cancelled {
		text = fmt.Sprintf(" It is the clean-up %q of task %s, whose work may not be undone.", p.Name, p.ID)
	}
	signal, err := s.explainBadSignal(ctx, r)
	if err != nil {
		return "", err
	}
	cleanUps, err := s.explainFailedCleanUps(ctx, r)
	return text + signal + cleanUps, err
}

func (s *Explainer) explainBadSignal(ctx context.Context, r *task.Record) (string, error) {
	if r.Reason() != string(reason.StepValueInvalid) || r.Run().Inbox.Signals == 0 {
		return "", nil
	}
	saves, err := s.Backend.StoredSaves(ctx, task.StepNotes(r.ID, 0, task.MaxSteps-1), 0)
	if err != nil {
		return "", err
	}
	// A handler that decodes the signal itself fails outside any call, after its last receive.
	culprit := r.Outcome.Failure.Step
	for i, step := range saves.Steps {
		if _, took := step.TakenSignal(); took && (step.Name == culprit || culprit == "" && i == len(saves.Steps)-1) {
			return fmt.Sprintf(" A retry gets the same signal again: to go on without it, "+
				`use "reparto retry %s --from %s --drop-signal".`, r.ID, step.Name), nil
		}
	}
	return "", nil
}

func (s *Explainer) explainFailedCleanUps(ctx context.Context, r *task.Record) (string, error) {
	const mostNamed, pageSize = 5, 1000
	text, count := "", 0
	q := task.Query{Parent: r.ID, ParentTask: r, Among: 1<<task.Failed | 1<<task.Expired, Limit: pageSize}
	for more := r.Run().CleanUps > 0; more; more = q.Before != "" {
		page, next, err := s.Backend.ListTasks(ctx, q)
		if err != nil {
			return "", err
		}
		for i := range page {
			c := &page[i]
			if !c.Parent().CleanUp || c.Parent().LifeEnded(r.Run().Life.Number) {
				continue
			}
			if count++; count <= mostNamed {
				text += fmt.Sprintf(` Its clean-up %q has failed with %s: run it again with "reparto retry %s".`,
					c.Parent().Name, c.Reason(), c.ID)
			}
		}
		q.Before = next
	}
	if count > mostNamed {
		text += fmt.Sprintf(" Further clean-ups that have failed: %d.", count-mostNamed)
	}
	return text, nil
}
