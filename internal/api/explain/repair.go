package explain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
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
	if !r.HasSaves && r.Run().Failures.Events == 0 {
		return text, nil
	}
	h, err := s.Backend.History(ctx, r, s.RetryLimits)
	if errors.Is(err, dispatch.ErrDamaged) { // it must still be explained
		return text, nil
	}
	if err != nil {
		return "", err
	}
	text += explainBadSignal(h)
	if s.SeesStepErrors {
		text += explainKeptFailures(h)
	}
	cleanUps, err := s.explainFailedCleanUps(ctx, r)
	return text + cleanUps, err
}

// explainKeptFailures names the failures that a plain retry does not get past, and the remedies.
func explainKeptFailures(h *task.History) (text string) {
	var kept []string
	for _, f := range h.Failed {
		if f.Kept {
			kept = append(kept, f.Name)
		}
	}
	if len(kept) > 0 {
		text = fmt.Sprintf(" Its handler has gone on after these steps failed, so their failures are kept: %s.",
			task.FewNames(kept))
	}
	if h.MayNeedRollback() {
		return strings.Join(append([]string{text}, h.Advice()...), " ")
	}
	if slices.Contains(kept, h.FailedIn()) {
		text += fmt.Sprintf(" It has ended with the kept failure of %s, which a plain retry gets again.", h.FailedIn())
	}
	for _, advice := range h.Advice() {
		text += " " + advice
	}
	if len(kept) > 1 {
		text += " Add --repeat-failed to forget the kept failures of all steps."
	}
	if len(kept) > 0 {
		text += " To outlast an outage, give the step more tries."
	}
	return text
}

func explainBadSignal(h *task.History) string {
	if h.Reason() != string(reason.StepValueInvalid) {
		return ""
	}
	// A handler that decodes the signal itself fails outside any call, after its last receive.
	culprit, steps := h.FailedIn(), h.Saves.Steps
	for i, step := range steps {
		if _, took := step.TakenSignal(); took && (step.Name == culprit || culprit == "" && i == len(steps)-1) {
			return h.AdviseDrop(" A retry gets the same signal again: to go on without it, use", step.Name) + "."
		}
	}
	return ""
}

// adviseCleanUp returns a sentence with the command that continues a failed clean-up, which may have steps too.
func (s *Explainer) adviseCleanUp(ctx context.Context, c *task.Record) string {
	text := fmt.Sprintf(" Its clean-up %q has failed with %s", c.Parent().Name, c.Reason())
	if h, err := s.Backend.History(ctx, c, s.RetryLimits); err == nil {
		text = h.AdviseResumption(text + ": run it again with")
	}
	return text + "."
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
				text += s.adviseCleanUp(ctx, c)
			}
		}
		q.Before = next
	}
	if count > mostNamed {
		text += fmt.Sprintf(" Further clean-ups that have failed: %d.", count-mostNamed)
	}
	return text, nil
}
