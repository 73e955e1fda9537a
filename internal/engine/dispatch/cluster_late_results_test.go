package dispatch

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

// After a restart a task waits for its worker, and the worker's answer arrives through
// another process.
func TestLateResults_AnswerFromAnotherProcess_IsJudgedAsALateAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*LateResult)
		accepted bool
	}{
		"as it was given out":  {func(*LateResult) {}, true},
		"another token":        {func(r *LateResult) { r.Token++ }, false},
		"another attempt":      {func(r *LateResult) { r.Attempt++ }, false},
		"another task":         {func(r *LateResult) { r.TaskID = "u" }, false},
		"another principal":    {func(r *LateResult) { r.Principal = "thief" }, false},
		"another function":     {func(r *LateResult) { r.Functions = []string{"g"} }, false},
		"an output too large":  {func(r *LateResult) { r.Output = make([]byte, task.DefaultMaxPayload+1) }, false},
		"an output at the top": {func(r *LateResult) { r.Output = make([]byte, task.DefaultMaxPayload) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStore()
				d := openOn(t, s)
				mustEnqueue(t, d, durableTask("t", "x"))
				old, err := d.attach(Registration{WorkerID: "w", Principal: "farm", Slots: 1, Functions: []string{"f"}})
				if err != nil {
					t.Fatal(err)
				}
				a := assigned(t, old)
				d.Close()
				d = restart(t, s)
				defer d.Close()
				r := LateResult{
					Result:   Result{TaskID: "t", Attempt: a.Attempt, Token: a.Token, Output: []byte("late")},
					WorkerID: "w", Principal: "farm", Functions: []string{"f"},
				}
				c.change(&r)
				for range 2 { // the second time changes nothing
					batch := []LateResult{r}
					d.LateResults(t.Context(), batch)
					if batch[0].Err != nil {
						t.Fatal(batch[0].Err)
					}
				}
				got, err := d.Task(t.Context(), "t") // without waiting: it must be on disk already
				if err != nil || (got.State == task.Succeeded) != c.accepted || c.accepted && got.Outcome.WorkerID != "w" {
					t.Errorf("the task is %+v, %v; want the answer accepted: %v", got, err, c.accepted)
				}
				checkInvariants(t, d)
			})
		})
	}
}

func TestLateResults_OldSessionStillSeemsAlive_CountsOnlyItsOwnSuccess(t *testing.T) {
	for name, change := range map[string]func(*LateResult){
		"own success":       func(*LateResult) {},
		"another token":     func(r *LateResult) { r.Token++ },
		"another principal": func(r *LateResult) { r.Principal = "other" },
		"failure":           func(r *LateResult) { r.Failure = &task.Failure{Reason: "NO"} },
	} {
		synctest.Test(t, func(t *testing.T) {
			d := openOn(t, newStore())
			defer d.Close()
			mustEnqueue(t, d, durableTask("t", "x"))
			a := assigned(t, attach(t, d, "w", 1, "f"))
			r := LateResult{Result: Result{TaskID: "t", Attempt: 1, Token: a.Token}, WorkerID: "w", Functions: []string{"f"}}
			change(&r)
			d.LateResults(t.Context(), []LateResult{r})
			want := task.Running
			if name == "own success" {
				want = task.Succeeded
			}
			if got, err := d.Task(t.Context(), "t"); err != nil || got.State != want {
				t.Errorf("%s: got %+v, %v", name, got, err)
			}
			checkInvariants(t, d)
		})
	}
}

func TestLateResults_StoreFails_MustBeBroughtAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := openOn(t, s)
		mustEnqueue(t, d, durableTask("t", "x"))
		a := assigned(t, attach(t, d, "w", 1, "f"))
		d.Close()
		d = restart(t, s)
		defer d.Close()
		s = d.opt.Store.(*storetest.Faulty)
		s.Fail(errors.New("disk full"))
		batch := []LateResult{{Result: Result{TaskID: "t", Attempt: 1, Token: a.Token}, WorkerID: "w", Functions: []string{"f"}}}
		d.LateResults(context.Background(), batch)
		if _, ok := errors.AsType[*StoreError](batch[0].Err); !ok {
			t.Errorf("with a store that fails: %v", batch[0].Err)
		}
		s.Fail(nil)
		d.LateResults(context.Background(), batch)
		if got, err := d.WaitTask(t.Context(), "t"); batch[0].Err != nil || err != nil || got.State != task.Succeeded {
			t.Errorf("brought again: %v, %v, %v", batch[0].Err, got, err)
		}
	})
}

// A foreign task is tested without a worker, with a free one, with a busy one, and while the
// function is paused.
func TestSubmitForeign_NoFreeSlot_IsRefusedUncounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, c := open(t, Options{}), newClient()
		submit := func() error {
			b := []ForeignSubmission{{Submission: Submission{Task: newTask("f", "x")}}}
			b[0].Task.ID, b[0].Task.Foreign = "t", 1
			d.SubmitForeign(c, b)
			return b[0].Err
		}
		counted := func(want int64) {
			t.Helper()
			for _, f := range d.Functions("", 10) {
				if f.Totals.Foreign != want || f.Queued != 0 {
					t.Errorf("%+v, want %d foreign tasks and none queued", f, want)
				}
			}
		}
		if err := submit(); err != ErrNoFreeSlot {
			t.Errorf("without a worker: %v", err)
		}
		ses := attach(t, d, "w", 1, "f")
		if err := submit(); err != nil {
			t.Errorf("with a free slot: %v", err)
		}
		counted(1)
		if err := submit(); err != ErrNoFreeSlot {
			t.Errorf("with a busy worker: %v", err)
		}
		answer(ses, assigned(t, ses), "y")
		if _, err := d.PauseFunction(t.Context(), "f", true); err != nil {
			t.Fatal(err)
		}
		if err := submit(); err != ErrNoFreeSlot {
			t.Errorf("while the function is paused: %v", err)
		}
		counted(1)
	})
}

func TestLateResults_Failure_CountsOnlyWhileTheTaskWaitsForItsWorker(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*LateResult)
		wait   time.Duration
		want   task.State
	}{
		"final":             {want: task.Failed},
		"a snooze":          {change: snoozeForAMinute, want: task.Scheduled},
		"another token":     {change: func(r *LateResult) { r.Token++ }, want: task.Running},
		"another principal": {change: func(r *LateResult) { r.Principal = "thief" }, want: task.Running},
		"after the window":  {wait: 5 * time.Minute, want: task.Queued},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStore()
				d := openOn(t, s)
				mustEnqueue(t, d, durableTask("t", "x"))
				old, err := d.attach(Registration{WorkerID: "w", Principal: "farm", Slots: 1, Functions: []string{"f"}})
				if err != nil {
					t.Fatal(err)
				}
				a := assigned(t, old)
				d.Close()
				d = restart(t, s)
				defer d.Close()
				time.Sleep(c.wait)
				r := LateResult{
					Result:   Result{TaskID: "t", Attempt: a.Attempt, Token: a.Token, Failure: &task.Failure{Reason: "NO"}},
					WorkerID: "w", Principal: "farm", Functions: []string{"f"},
				}
				if c.change != nil {
					c.change(&r)
				}
				d.LateResults(t.Context(), []LateResult{r, r}) // the second changes nothing
				if got, err := d.Task(t.Context(), "t"); err != nil || got.State != c.want {
					t.Errorf("the task is %+v, %v; want %v", got, err, c.want)
				}
				checkInvariants(t, d)
			})
		})
	}
}

func snoozeForAMinute(r *LateResult) {
	r.Failure = &task.Failure{Reason: task.ReasonCancelled, Retry: true, RetryAfter: time.Minute}
}
