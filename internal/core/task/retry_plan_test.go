package task

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/text/shell"
)

// longHistory returns a failed workflow with the given number of saved entries: one compensating task, and then steps.
// The handler has caught a step failure before every fifth step.
func longHistory(names int, prefix string) *History {
	h := &History{Record: &Record{State: Failed}, Saves: &Saves{Steps: []Step{{Name: "undo", Kind: CleanUp}}}}
	h.Task = Task{ID: strings.Repeat("i", MaxIDLen), HasSaves: true, Durable: &Durable{}}
	h.SetRun(Run{Names: names, CleanUps: 1, Journal: RunJournal{Records: 1, Attempt: 1}})
	for i := 1; i < names; i++ {
		h.Saves.Steps = append(h.Saves.Steps, Step{Name: fmt.Sprint(prefix, i), Kind: PlainStep})
		if i%5 == 0 {
			failure := StepFailure{Name: fmt.Sprint(prefix, -i)}
			h.Failed = append(h.Failed, FailedStep{StepFailure: failure, Names: i, Kept: true})
		}
	}
	return h
}

func TestAdvice_LargestRun_IsShortWithItsCommandAndWarnings(t *testing.T) {
	_, err := longHistory(MaxSteps, strings.Repeat("n", MaxStepName-5)).Plan(Retry{})
	_, command, after := shell.CutCommand(err.Error())
	warns := strings.Contains(after, "have run: undo") && strings.Contains(after, "may have undone")
	if len(err.Error()) > maxAdvice || !warns || !strings.HasSuffix(command, `--from :end"`) {
		t.Errorf("got %d bytes: %v", len(err.Error()), err)
	}
}

func TestAdvice_KeptFailure_NamesTheRollbackBeforeTheRepeat(t *testing.T) {
	advice := strings.Join(longHistory(7, "s").Advice(), " ")
	before, command, _ := shell.CutCommand(advice)
	if !strings.Contains(before, "roll back, and repeat nothing") || !strings.Contains(command, "--repeat") {
		t.Errorf("got %q", advice)
	}
}

func TestAdvice_LaterStepHasEndedTheTask_RepeatsNoKeptFailure(t *testing.T) {
	for step, repeats := range map[string]bool{"ship": false, "s-5": true} {
		h := longHistory(7, "s")
		h.Outcome.Failure = &Failure{Reason: "HANDLER_ERROR", Step: step}
		if advice := strings.Join(h.Advice(), " "); strings.Contains(advice, "--repeat") != repeats {
			t.Errorf("after a failure in %s, got %q", step, advice)
		}
	}
}

func TestPlan_FromTheFallbackOfAChild_RestartsThatOnlyOnRequest(t *testing.T) {
	card := Step{Name: "card", Kind: ChildStep, Value: []byte("child"), Seen: 1}
	saves := &Saves{Steps: []Step{card, {Name: "invoice", Kind: PlainStep}}, Outcomes: map[int]Input{0: {State: Failed}}}
	for kept, repeat := range [][]string{{"card"}, nil} {
		h := &History{Record: &Record{State: Failed}, Saves: saves}
		h.Task = Task{ID: "order", HasSaves: true, Durable: &Durable{}}
		p, err := h.Plan(Retry{From: "invoice", Repeat: Repeat{Steps: repeat}})
		if err != nil || len(p.KeptChildren) != kept {
			t.Errorf("with a repeat of %v, got %+v, %v", repeat, p, err)
		}
	}
}

func TestAdvice_MisfitBesideAKeptChild_RestartsNoChild(t *testing.T) {
	card := Step{Name: "card", Kind: ChildStep, Value: []byte("child"), Seen: 1}
	saves := &Saves{Steps: []Step{card, {Name: "invoice", Kind: PlainStep}}, Outcomes: map[int]Input{0: {State: Failed}}}
	for reason, restarts := range map[string]bool{"HANDLER_ERROR": true, "STEP_VALUE_INVALID": false} {
		h := &History{Record: &Record{State: Failed}, Saves: saves}
		h.Task = Task{ID: "order", HasSaves: true, Durable: &Durable{}}
		h.Outcome.Failure = &Failure{Reason: reason}
		advice := strings.Join(h.Advice(), " ")
		if !strings.Contains(advice, "roll") || strings.Contains(advice, "--repeat card") != restarts {
			t.Errorf("after %s, got %q", reason, advice)
		}
	}
}

func TestPlan_FromTheStepAfterAFailure_ThatStepIsAnAnchor(t *testing.T) {
	p, err := longHistory(7, "s").Plan(Retry{From: "s5"})
	if err != nil {
		t.Fatal(err)
	}
	run := p.Rewind.Run
	if anchors, _ := run.PendingCut(); run.Journal.Outdated || !slices.Equal(anchors, []string{"s5"}) {
		t.Errorf("got %+v", run)
	}
	// The retry has left a request for the next worker: shorten (cut) the run journal, the log of step failures. A
	// balancer of an older release ignores the request and starts a new attempt, which writes to the run journal.
	// Simulate that write. The request was computed for the run journal before the write, so PendingCut must now return
	// false.
	run.Journal.Attempt++
	if _, pending := run.PendingCut(); pending {
		t.Error("the cut applies to a later journal")
	}
}

func TestPlan_OnlyAParallelStepHasFollowedAFailure_KeepsIt(t *testing.T) {
	h := longHistory(7, "s")
	h.Saves.Steps[5].Took = time.Second
	p, err := h.Plan(Retry{From: "s6"})
	if err != nil || len(p.KeptFailures) != 1 || p.Rewind.Run.Anchors.Names != "s6" {
		t.Errorf("got %+v, %v", p, err)
	}
}

func BenchmarkPlan(b *testing.B) {
	for _, names := range []int{MaxSteps / 10, MaxSteps} {
		h := longHistory(names, "s")
		b.Run(fmt.Sprint(names), func(b *testing.B) {
			for b.Loop() {
				_, _ = h.Plan(Retry{From: fmt.Sprint("s", names/2)})
			}
		})
	}
}

func TestAdviseResumption_CleanUpMayHaveUndoneAStep_AlsoOffersToRepeatIt(t *testing.T) {
	advice := longHistory(2, "charge").AdviseResumption("use")
	goOn, repeat, _ := strings.Cut(advice, "if a step was undone")
	if !strings.Contains(goOn, "--from :end") || !strings.Contains(repeat, "--from charge1") {
		t.Error(advice)
	}
}
