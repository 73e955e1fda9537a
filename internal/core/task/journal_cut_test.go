package task

import (
	"slices"
	"strings"
	"testing"
)

// afterFailure returns a workflow that has saved the step "reserve", caught a failure of the step "bank", and then
// saved entries with the given names. A name gives the entry's kind: "step1" is a step, "undo1" a compensating task,
// and "mark1" a checkpoint.
func afterFailure(calls []string) *History {
	kinds := map[string]StepKind{"step": PlainStep, "undo": CleanUp, "mark": Checkpoint}
	h := &History{Record: &Record{State: Failed}, Saves: &Saves{Steps: []Step{{Name: "reserve", Kind: PlainStep}}}}
	h.Task = Task{ID: "run", HasSaves: true, Durable: &Durable{}}
	h.Failed = []FailedStep{{StepFailure: StepFailure{Name: "bank"}, Names: 1, Kept: true}}
	run := Run{Names: 1 + len(calls), Journal: RunJournal{Records: 1, Attempt: 1}}
	for _, name := range calls {
		kind := kinds[strings.TrimRight(name, "123")]
		h.Saves.Steps = append(h.Saves.Steps, Step{Name: name, Kind: kind})
		if kind == CleanUp {
			run.CleanUps++
		}
	}
	h.SetRun(run)
	return h
}

// A retry must not repeat a failed step if the user keeps its failure. To mark that failure, the balancer sends the
// worker the name of whatever the workflow did right after it. But the TypeScript SDK ignores the name of a
// compensating task, and the Go SDK that of a checkpoint. The test puts those after a failure, and checks that the
// balancer also sends the name of the next regular step.
func TestPlan_CleanUpsOrCheckpointsFollowAFailure_TheNextStepIsAnAnchor(t *testing.T) {
	for _, between := range []string{"undo1", "mark1", "undo1 undo2", "undo1 mark1 undo2", "mark1 undo1 mark2"} {
		calls := strings.Fields(between + " step1 step2")
		for _, from := range calls {
			p, err := afterFailure(calls).Plan(Retry{From: from})
			if err != nil {
				t.Fatalf("%v from %s: %v", calls, from, err)
			}
			anchors, _ := p.Rewind.Run.PendingCut()
			isRemoved := from != "step2"
			if slices.Contains(anchors, "step1") != isRemoved || slices.Contains(anchors, "step2") {
				t.Errorf("%v from %s: the anchors are %v", calls, from, anchors)
			}
			if len(p.KeptFailures) != 1 {
				t.Errorf("%v from %s: the kept failures are %v", calls, from, p.KeptFailures)
			}
		}
	}
}
