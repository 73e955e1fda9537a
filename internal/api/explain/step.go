package explain

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func StepTryToWire(t task.StepTry) *pb.StepTry {
	if t.Name == "" {
		return nil
	}
	return &pb.StepTry{Name: t.Name, TryNumber: t.Number, LastError: t.LastError}
}

// inStep continues a sentence about a failure with its step, which may be empty.
func inStep(name string) string {
	if name == "" {
		return ""
	}
	return " in the step " + name
}

// explainStep names the step that a task's handler is in, or the call that its sleep belongs to.
func (s *Explainer) explainStep(ctx context.Context, resp *pb.ExplainTaskResponse, x *dispatch.Explanation) {
	resp.RunningStep = StepTryToWire(x.Step)
	switch step := x.Step; {
	case step.LastError != "":
		const text = " It is in the step %s, try %d; the try before failed with: %s."
		resp.Explanation += fmt.Sprintf(text, step.Name, step.Number, step.LastError)
	case step.Number > 1:
		resp.Explanation += fmt.Sprintf(" It is in the step %s, try %d.", step.Name, step.Number)
	case step.Name != "":
		resp.Explanation += fmt.Sprintf(" It is in the step %s.", step.Name)
	case x.Waits().Has(task.WaitSleep) && x.Record.HasSaves:
		resp.Explanation = explainSleep(s.currentSleep(ctx, x.Record)) + resp.Explanation
	}
	if r := x.Record; r.InStepBackoff() && len(r.Attempts) > 0 {
		resp.Explanation += s.explainFailedTry(r.Attempts[len(r.Attempts)-1].Failure)
	}
}

// explainFailedTry returns a space and a sentence for a task.Suspension, if the caller may see its error.
func (s *Explainer) explainFailedTry(f *task.Failure) string {
	if !s.SeesStepErrors || f == nil || f.ErrorType+f.Message == "" {
		return ""
	}
	return fmt.Sprintf(" The last try of the step %s failed with: %s.", f.Step, cmp.Or(f.Message, f.ErrorType))
}

// currentSleep returns the name of the sleep at whose end a suspended task continues, or "" if it finds none.
func (s *Explainer) currentSleep(ctx context.Context, r *task.Record) (name string) {
	saves, err := s.Backend.StoredSaves(ctx, task.StepNotes(r.ID, 0, task.MaxSteps-1), 0)
	if err != nil {
		return "" // the explanation is right without the name
	}
	nearest := time.Second // the due time follows a clock that is adjusted
	for _, step := range saves.Steps {
		if apart := step.Ended.Sub(r.Due).Abs(); step.Kind == task.Sleep && apart < nearest {
			name, nearest = step.Name, apart
		}
	}
	return name
}

// The names that the SDKs give to their own sleeps; see TIMEOUTS in worker.proto.
var (
	retrySleep   = regexp.MustCompile(`^(.+)~retry/(\d+)$`)
	timeoutSleep = regexp.MustCompile(`^(.+)~timeout(/\d+)?$`)
)

// explainSleep returns a sentence and a space for a sleep that an SDK has begun, and "" for any other name.
func explainSleep(name string) string {
	if m := retrySleep.FindStringSubmatch(name); m != nil {
		return fmt.Sprintf("The step %s waits for its next try, after try %s has failed. ", m[1], m[2])
	}
	if m := timeoutSleep.FindStringSubmatch(name); m != nil {
		return fmt.Sprintf("It waits for %s, with a timeout. ", m[1])
	}
	return ""
}
