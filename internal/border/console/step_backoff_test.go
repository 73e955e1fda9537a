package console

import (
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// withSteps returns the change that stores a task with its steps.
func withSteps(r *task.Record, steps ...task.Step) task.Change {
	change, run := storetest.New(r), r.Run()
	for i, step := range steps {
		change.Notes = append(change.Notes, step.Note(i))
		run.Names, run.Bytes = i+1, run.Bytes+step.Bytes()
	}
	change.Record.HasSaves = true
	change.Record.SetRun(run)
	return change
}

func TestStepBackoff_AfterARestart_IsAProblemUntilRunNow(t *testing.T) {
	r, now := plain("order", task.Scheduled, "", nil), time.Now()
	r.Finished, r.ForgetAt, r.Outcome = time.Time{}, time.Time{}, task.Outcome{}
	r.Due = now.Add(30 * time.Minute)
	waits := []task.Suspend{{SleepName: "charge~retry/1", Error: task.TryError{Type: "HTTPError", Message: "no bank"}}}
	r.Attempts = []task.Attempt{{Number: 1, Started: now, Ended: now, Failure: task.Suspension(waits)}}
	r.SetRun(task.Run{BackoffAfter: 1})
	store := memory.New()
	storetest.Write(t, store, withSteps(r, task.Step{Name: "charge~retry/1", Kind: task.Sleep, Attempt: 1, Ended: r.Due}))
	s := open(t, store, nil)
	_, _, page := s.get("")
	shows(t, page, "failed try · HTTPError · step charge", "no bank", "!No problems")
	_, _, page = s.get("tasks/order")
	shows(t, page, "HTTPError no bank", "Run now")
	_, _, page = s.post("tasks/order/run-now")
	shows(t, page, "You have ended the wait", "!Run now")
	_, _, page = s.get("")
	shows(t, page, "!no bank")
}

func TestStep_LongValue_OpensWhole(t *testing.T) {
	r, value := plain("order", task.Succeeded, "", nil), strings.Repeat("x", 200)+"tail"
	store := memory.New()
	step := task.Step{Name: "a/b&c", Kind: task.PlainStep, Ended: r.Finished, Value: []byte(value)}
	storetest.Write(t, store, withSteps(r, step))
	s := open(t, store, nil)
	for path, want := range map[string]string{
		"tasks/order":                     "!" + value,
		"tasks/order?step=a%2Fb%26c":      value,
		"tasks/order/step?name=a%2Fb%26c": value,
		"tasks/order?step=other":          "has no step",
	} {
		_, _, page := s.get(path)
		shows(t, page, want)
	}
}

func TestRetryFrom_ChildOfAFailedRun_RetriesBothAndLeavesProblems(t *testing.T) {
	batch := plain("batch", task.Failed, "DEPENDENCY_FAILED", nil)
	item := plain("item", task.Failed, "BUG", batch)
	item.Outcome.Failure.Step = "charge"
	store := memory.New()
	storetest.Write(t, store, withSteps(batch, task.Step{Name: "item", Kind: task.ChildStep, Value: []byte(item.ID)}),
		withSteps(item, task.Step{Name: "reserve", Kind: task.PlainStep, Ended: item.Finished}))
	s := open(t, store, nil)
	_, _, page := s.get("")
	shows(t, page, "Failed in the last hour 1 ", "which count with their runs: 1")
	_, _, page = s.get("tasks/" + item.ID)
	shows(t, page, "Retry from a step")
	_, _, page = s.get("retry?from=reserve&task=" + item.ID)
	shows(t, page, "New idempotency keys reserve, charge", "its ancestors, up to batch")
	s.post("tasks/"+item.ID+"/retry", "from_name", "reserve")
	_, _, page = s.get("")
	shows(t, page, "Failed in the last hour 0 ")
}

func TestFailures_RetriedByHand_CountOnceOrNotAtAll(t *testing.T) {
	var h history
	for i, c := range []struct{ failed, revived, want int64 }{{0, 0, 0}, {37, 0, 37}, {71, 34, 37}, {71, 71, 0}} {
		all := Reading{Failed: c.failed, RevivedFailed: c.revived}
		own := all
		own.Function = "order"
		h.add(time.Now().Add(time.Duration(i)*sampleTime), Sample{All: all, Functions: []Reading{own}})
		s := situation{tallies: h.tallies()}
		if all, own := s.failedInLastHour(), s.failures("order"); all != c.want || own != c.want {
			t.Errorf("%+v: got %d failures, and %d of the function", c, all, own)
		}
	}
}
