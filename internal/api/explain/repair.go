package explain

import (
	"context"
	"fmt"
	"slices"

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
	kept, err := s.explainKeptFailures(ctx, r)
	if err != nil {
		return "", err
	}
	cleanUps, err := s.explainFailedCleanUps(ctx, r)
	return text + signal + kept + cleanUps, err
}

// ReadSteps returns the names that a task has saved, without their values, and its failed steps.
func ReadSteps(ctx context.Context, from Backend, r *task.Record) (saves *task.Saves, _ []task.FailedStep, err error) {
	saves = &task.Saves{}
	if r.HasSaves {
		saves, err = from.StoredSaves(ctx, task.StepNotes(r.ID, 0, task.MaxSteps-1), 0)
	}
	log := r.Run().Failures
	if err != nil || log.Events == 0 {
		return saves, nil, err
	}
	events, err := from.StoredSaves(ctx, log.Notes(r.ID), 0)
	if err != nil {
		return nil, nil, err
	}
	return saves, events.FailedSteps(saves.Steps), nil
}

// explainKeptFailures names the failed steps that a plain retry does not call again, and the remedies.
func (s *Explainer) explainKeptFailures(ctx context.Context, r *task.Record) (string, error) {
	if !s.SeesStepErrors || r.Run().Failures.Events == 0 {
		return "", nil
	}
	saves, failed, err := ReadSteps(ctx, s.Backend, r)
	var kept []string
	for _, f := range failed {
		if f.Kept {
			kept = append(kept, f.Name)
		}
	}
	if len(kept) == 0 {
		return "", err
	}
	name := kept[0]
	text := fmt.Sprintf(" Its handler has gone on after these steps failed, so their failures are kept: %s.",
		task.FewNames(kept))
	if slices.Contains(kept, r.FailedIn()) {
		name = r.FailedIn()
		text += fmt.Sprintf(" It has ended with the kept failure of %s, which a plain retry gets again.", name)
	}
	text += fmt.Sprintf(" If nothing else has done the work of %s, repeat that step with %s.",
		name, r.RepeatCommand(name, saves))
	if len(kept) > 1 {
		text += " Add --repeat-failed to repeat all."
	}
	return text + " To outlast an outage, give the step more tries.", nil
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
				"use %s.", task.RetryCommand(r.ID, "--from", step.Name, "--drop-signal")), nil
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
				text += fmt.Sprintf(" Its clean-up %q has failed with %s: run it again with %s.",
					c.Parent().Name, c.Reason(), task.RetryCommand(c.ID))
			}
		}
		q.Before = next
	}
	if count > mostNamed {
		text += fmt.Sprintf(" Further clean-ups that have failed: %d.", count-mostNamed)
	}
	return text, nil
}
