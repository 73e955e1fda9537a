package console

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestTimeline_SavedRows_AreGreenOnlyAfterASuccess(t *testing.T) {
	pauses := func(n int) (steps []task.Step) {
		for try := range n {
			steps = append(steps, task.Step{Name: fmt.Sprint("charge~retry/", try+1), Kind: task.Sleep})
		}
		return steps
	}
	timeout := task.Step{Name: "paid~timeout", Kind: task.Sleep}
	for name, c := range map[string]struct {
		steps []task.Step
		want  []string
	}{
		"failed tries":  {pauses(2), []string{"✗ failed try", "✗ failed try"}},
		"later success": {append(pauses(1), task.Step{Name: "charge", Kind: task.PlainStep}), []string{"✗ failed try", "✓ succeeded"}},
		"folded tries":  {pauses(90), append([]string{"– ended"}, slices.Repeat([]string{"✗ failed try"}, 10)...)},
		"timeout":       {[]task.Step{timeout, {Name: "paid", Kind: task.Receipt}}, []string{"– ended", "⊗ no signal"}},
		"plain sleep":   {[]task.Step{{Name: "nap", Kind: task.Sleep}}, []string{"✓ succeeded"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := plain("order", task.Cancelled, "CANCELLED", nil)
			for i := range c.steps {
				c.steps[i].Ended = r.Finished
			}
			store := memory.New()
			storetest.Write(t, store, withSteps(r, c.steps...))
			_, _, page := open(t, store, nil).get("tasks/order")
			if got := timelineStates(page)[1:]; !slices.Equal(got, c.want) {
				t.Errorf("the rows below the task say %q, want %q", got, c.want)
			}
		})
	}
}

func timelineStates(page string) (states []string) {
	for _, cell := range regexp.MustCompile(`(?s)<td class="states">.*?</td>`).FindAllString(page, -1) {
		words := strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(cell, " "))
		states = append(states, strings.Join(words, " "))
	}
	return states
}
