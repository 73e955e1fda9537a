package dispatch

import (
	"testing"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// queueFull is how an SDK ends an attempt after that refusal.
var queueFull = task.Failure{Reason: string(reason.QueueFull), Retry: true}

func TestChildren_RefusedForLackOfRoom_ParentBacksOffAndKeepsItsAttempts(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.d.LimitOwners(OwnerLimits{Bytes: 1, Soft: true}, nil)
		var pause time.Duration
		for range 5 { // the parent has two attempts
			if _, err := w.try(childSave("c", "a")); !isFull(err) {
				t.Fatalf("got %v, want a full queue", err)
			}
			w.endWith(queueFull, task.JournalChange{})
			r := w.wantState("p", task.Scheduled, "")
			if r.FailedAttempts > 0 || time.Until(r.Due) <= pause {
				t.Fatalf("%d attempts have failed, and the pause is %v after %v", r.FailedAttempts, time.Until(r.Due), pause)
			}
			if stalls := w.d.Info().Stalls; len(stalls) != 1 || stalls[0].Kind != problem.Runs || stalls[0].Function != "f" {
				t.Fatalf("the stalls are %+v", stalls)
			}
			pause = time.Until(r.Due)
			w.take()
		}
		w.d.LimitOwners(OwnerLimits{}, nil)
		w.save(childSave("c", "a"))
		if stalls := w.d.Info().Stalls; len(stalls) > 0 {
			t.Errorf("these stalls remain: %+v", stalls)
		}
	})
}

func TestChildren_NumbersOfTasksAreFull_OnlyClientsAreRefused(t *testing.T) {
	withRun(t, Options{Balance: balance.Options{MaxDurableTasks: 1}}, func(t *testing.T, w *stepper) {
		w.d.LimitOwners(OwnerLimits{Tasks: 1}, nil)
		w.save(childSave("c", "a", "b"))
		batch := []Enqueuing{{Task: dependent("other")}}
		w.d.Enqueue(t.Context(), batch)
		if !isFull(batch[0].Err) {
			t.Errorf("a client got %v, want a full queue", batch[0].Err)
		}
	})
}

func TestFailure_QueueFullWithoutARefusal_UsesAnAttempt(t *testing.T) {
	withRun(t, Options{}, func(_ *testing.T, w *stepper) {
		w.endWith(queueFull, task.JournalChange{})
		w.take()
		w.endWith(queueFull, task.JournalChange{})
		w.wantState("p", task.Failed, string(reason.QueueFull))
	})
}

func TestChildren_MemoryIsFull_ParentSavesAndGetsItsChild(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *stepper){
		"a new child": func(*testing.T, *stepper) {},
		"a child that has failed before a retry": func(t *testing.T, w *stepper) {
			w.start("a")
			failNode(t, w.d, "a", "")
			fail(w.ses, w.Assignment, task.Failure{Reason: "X"})
			retryNode(t, w.d, "p")
			w.take()
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := Options{Balance: balance.Options{MaxMemory: testMemory}}
			withRun(t, o, func(t *testing.T, w *stepper) {
				prepare(t, w)
				enqueueUntilRefused(t, w.d, "--memory", func(_ int, tk *task.Task) {
					tk.Function, tk.Owner, tk.Key = "a", "ann", "k"
					tk.SetAfter(task.After{IDs: []string{"p"}, Count: 1, Open: 1}) // it can't become cold
				})
				w.save(manySteps(2000))
				w.save(childSave("a", "a"))
			})
		})
	}
}
