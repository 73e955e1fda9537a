package dispatch

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// overdueScene is a task whose attempt has timed out a minute ago at the worker "slow", which has not answered.
type overdueScene struct {
	d           *Dispatcher
	store       Store
	log         *testkit.Output
	slow, spare *session
	first       Assignment
}

func attachExclusive(t *testing.T, d *Dispatcher, id string, running ...Assignment) *session {
	t.Helper()
	r := Registration{WorkerID: id, Slots: 1, Functions: []string{"f"}, Exclusive: []string{"f"}}
	for _, a := range running {
		r.Running = append(r.Running, balance.Claim{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token})
	}
	ses, err := d.attach(r)
	if err != nil {
		t.Fatal(err)
	}
	return ses
}

func newOverdueScene(t *testing.T, attempts int) *overdueScene {
	t.Helper()
	s := &overdueScene{store: newStore(), log: &testkit.Output{}}
	s.d = open(t, Options{Store: s.store, Heartbeat: time.Hour, Log: slog.New(slog.NewTextHandler(s.log, nil))})
	s.slow = attachExclusive(t, s.d, "slow")
	job := durableTask("job", "x")
	job.AttemptTimeout, job.MaxAttempts = 2*time.Second, attempts
	mustEnqueue(t, s.d, job)
	s.first = assigned(t, s.slow)
	s.spare = attachExclusive(t, s.d, "spare")
	time.Sleep(time.Minute)
	if f := next(t, s.slow); len(f.Cancel) != 1 || f.Cancel[0].Reason != task.CancelAttemptTimeout {
		t.Fatalf("got %+v, want a cancellation", f)
	}
	go func(reader *session) { // a worker that stops reading is lost; this one ends with its session
		for reader.Next(&Frame{}) == nil {
			reader.Heard()
		}
	}(s.slow)
	s.wantWaiting(t)
	return s
}

func (s *overdueScene) explain(t *testing.T) *Explanation {
	t.Helper()
	synctest.Wait()
	x, err := s.d.ExplainTask(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func (s *overdueScene) wantWaiting(t *testing.T) {
	t.Helper()
	if x := s.explain(t); !x.Overdue || x.Record.State != task.Running || len(x.Record.Attempts) != 1 {
		t.Fatalf("the task does not wait for its handler: %+v with %+v", x, x.Record)
	}
}

func (s *overdueScene) wantRetry(t *testing.T) {
	t.Helper()
	assigned(t, s.spare)
	r := s.explain(t).Record
	if r.FailedAttempts != 1 || r.LostAttempts != 0 || r.Attempts[0].Failure.Reason != task.ReasonAttemptTimeout {
		t.Errorf("the first attempt does not count as one timeout: %+v", r)
	}
}

func (s *overdueScene) wantLateSuccess(t *testing.T) {
	t.Helper()
	s.slow.Results([]Result{{TaskID: "job", Attempt: 1, Token: s.first.Token, Output: []byte("late")}})
	wantSucceeded(t, s.explain(t).Record.Outcome, "late")
}

func TestOverdue_HandlerSucceeds_ItsResultCounts(t *testing.T) {
	for _, attempts := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) { newOverdueScene(t, attempts).wantLateSuccess(t) })
	}
}

func TestOverdue_HandlerHangs_IsStuckAndNamesItsTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOverdueScene(t, 2)
		time.Sleep(30 * time.Minute)
		s.wantWaiting(t)
		hung, _ := s.d.Facts().Workers()
		if x := s.explain(t); len(x.StuckAt) != 1 || len(hung) != 1 || hung[0].WaitingTaskID != "job" {
			t.Errorf("it is stuck at %v, and the hung handlers are %+v", x.StuckAt, hung)
		}
		if _, err := s.d.CancelTask(t.Context(), "job"); err != nil || s.explain(t).Record.State != task.Cancelled {
			t.Errorf("a cancel has not ended the task: %v", err)
		}
	})
}

func TestOverdue_HandlerHangsUntilTheDeadline_TaskExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOverdueScene(t, 2)
		time.Sleep(time.Hour)
		if r := s.explain(t).Record; r.State != task.Expired || len(r.Attempts) != 1 {
			t.Errorf("it is %v after the attempts %+v", r.State, r.Attempts)
		}
	})
}

func TestOverdue_HandlerEnds_RetryStarts(t *testing.T) {
	for name, end := range map[string]func(*overdueScene){
		"by a failure": func(s *overdueScene) {
			s.slow.Drain() // the retry goes to the other worker
			fail(s.slow, s.first, task.Failure{Reason: task.ReasonCancelled})
		},
		"with its worker": func(s *overdueScene) { s.slow.Detach(ErrBroken) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newOverdueScene(t, 2)
				end(s)
				s.wantRetry(t)
			})
		})
	}
}

func TestOverdue_HandlerFails_ItsJournalIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOverdueScene(t, 1)
		s.slow.Results([]Result{{
			TaskID: "job", Attempt: 1, Token: s.first.Token, Failure: &task.Failure{Reason: task.ReasonCancelled},
			Journal: task.JournalChange{Record: []byte("a handled failure")},
		}})
		if r := s.explain(t).Record; r.State != task.Failed || r.Run().Journal.Records != 1 {
			t.Errorf("it is %v, with the run %+v", r.State, r.Run())
		}
	})
}

func TestOverdue_WorkerReconnects_TaskStillWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOverdueScene(t, 2)
		s.slow.Detach(ErrBroken)
		time.Sleep(10 * time.Second)
		s.slow = attachExclusive(t, s.d, "slow", s.first)
		s.wantWaiting(t)
		s.wantLateSuccess(t)
	})
}

func TestOverdue_BalancerRestarts_TaskStillWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newOverdueScene(t, 2)
		s.d.Close()
		s.d = open(t, Options{Store: s.store, Heartbeat: time.Hour})
		attachExclusive(t, s.d, "spare")
		s.slow = attachExclusive(t, s.d, "slow", s.first)
		time.Sleep(time.Minute)
		s.wantWaiting(t)
		s.wantLateSuccess(t)
	})
}
