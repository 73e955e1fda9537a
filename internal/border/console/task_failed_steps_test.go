package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func openWithFailedSteps(t *testing.T) *site {
	t.Helper()
	change := storetest.New(plain("order", task.Failed, "BUG", nil))
	run := task.Run{Journal: task.RunJournal{Records: 1, Attempt: 1}}
	for _, name := range []string{"mail", `"><u>charge`} {
		f := task.StepFailure{Name: name, ErrorType: "<u>Declined", Message: "<u>no funds", Tries: 3}
		change.Notes = append(change.Notes, run.Failures.AddFailure(task.FailedStep{StepFailure: f}))
	}
	change.Record.SetRun(run)
	store := memory.New()
	storetest.Write(t, store, change)
	return open(t, store, nil)
}

func TestFailedSteps_AreShownAsText(t *testing.T) {
	s := openWithFailedSteps(t)
	_, _, page := s.get("tasks/order")
	shows(t, page, "Failed steps", "Declined", "no funds", "3 tries", "keeps these failures: mail", "repeat all")
	if strings.Contains(page, "<u>") {
		t.Errorf("a worker's text has become HTML:\n%s", page)
	}
	if code, _, _ := s.post("tasks/order/retry", "repeat", "selected"); code != http.StatusBadRequest {
		t.Errorf("a retry without a selected step gets %d", code)
	}
}

func TestFailedSteps_EachButton_RepeatsItsSteps(t *testing.T) {
	for button, want := range map[string]string{"": "{false []}", "selected": "{false [mail]}", "all": "{true []}"} {
		s := openWithFailedSteps(t)
		_, _, page := s.post("tasks/order/retry", "repeat", button, "repeat_steps", "mail")
		shows(t, page, "Failed steps", "!repeat all")
		r, err := s.backend.Task(t.Context(), "order")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.Run().PendingRepeat()); got != want || r.State != task.Queued {
			t.Errorf("after the button %q, the task is %v and repeats %s; want %s", button, r.State, got, want)
		}
	}
}
