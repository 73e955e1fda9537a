package dispatch

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

// task returns the next assignment. A frame may have several.
func (p *frameReader) task() Assignment {
	for len(p.rest) == 0 {
		p.rest = (<-p.frames).Assign
	}
	a := p.rest[0]
	p.rest = p.rest[1:]
	return a
}

// refuseTasks makes the store refuse the records for which bad returns true.
func refuseTasks(s *storetest.Faulty, bad func(*task.Record) bool) {
	s.Refuse(func(c *task.Change) string {
		if c.Record != nil && bad(c.Record) {
			return "it is poison"
		}
		return ""
	})
}

// If the store refuses a new task, its client gets the store's reason, each time. Other
// tasks in the same write are accepted and run.
func TestRefusedNewTask_ConcernsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := open(t, Options{Store: s})
		refuseTasks(s, func(r *task.Record) bool { return strings.HasPrefix(r.ID, "bad") })
		ses := attach(t, d, "w", 3, "f")
		for _, round := range []string{"1", "2"} {
			batch := []Enqueuing{
				{Task: durableTask("good-a"+round, "x")}, {Task: durableTask("bad-a", "x")},
				{Task: durableTask("good-b"+round, "x")}, {Task: durableTask("bad-b", "x")},
			}
			d.Enqueue(context.Background(), batch)
			for i := range batch {
				refused, is := errors.AsType[*RefusedError](batch[i].Err)
				if i%2 == 0 && batch[i].Err != nil || i%2 == 1 && (!is || refused.Reason != "it is poison") {
					t.Errorf("round %s, task %d: %v", round, i, batch[i].Err)
				}
			}
			for got := 0; got < 2; {
				for _, a := range next(t, ses).Assign {
					if !strings.HasPrefix(a.TaskID, "good") {
						t.Errorf("%s was given out", a.TaskID)
					}
					answer(ses, a, "y")
					got++
				}
			}
			synctest.Wait()
			checkInvariants(t, d)
			if _, err := d.Task(context.Background(), "bad-a"); err != ErrTaskNotFound {
				t.Errorf("%v, want %v", err, ErrTaskNotFound)
			}
		}
		if err := d.Info().StoreError; err != nil {
			t.Errorf("the store counts as failing: %v", err)
		}
	})
}

// If the store refuses a result, only that task fails, with the store's reason. Its
// worker need not keep the result.
func TestRefusedResult_FailsThatTaskAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := open(t, Options{Store: s})
		refuseTasks(s, func(r *task.Record) bool { return len(r.Outcome.Result) > 10 })
		ses := attach(t, d, "w", 2, "f")
		mustEnqueue(t, d, durableTask("bad", "x"))
		bad := assigned(t, ses)
		mustEnqueue(t, d, durableTask("good", "x"))
		good := assigned(t, ses)
		waited := make(chan *task.Record, 1)
		go func() {
			r, _ := d.WaitTask(context.Background(), "bad")
			waited <- r
		}()
		synctest.Wait()
		ses.Results([]Result{
			{TaskID: "bad", Attempt: 1, Token: bad.Token, Output: make([]byte, 11)},
			{TaskID: "good", Attempt: 1, Token: good.Token, Output: []byte("y")},
		})
		r := <-waited
		if r.State != task.Failed || r.Outcome.Failure.Reason != task.ReasonStoreRefused || !strings.Contains(r.Outcome.Failure.Message, "it is poison") ||
			r.Outcome.WorkerID != "w" || r.Outcome.Result != nil {
			t.Errorf("the task whose result is refused: %+v", r)
		}
		if stateIn(s, "bad") != task.Failed || stateIn(s, "good") != task.Succeeded {
			t.Errorf("stored are %v and %v", stateIn(s, "bad"), stateIn(s, "good"))
		}
		acked := 0
		for acked < 2 {
			acked += len(next(t, ses).Acked)
			ses.Heard()
		}
		checkInvariants(t, d)
	})
}

// A refused result is acknowledged only when the task's failure is on disk.
func TestRefusedResult_IsAcknowledgedWhenTheFailureIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := open(t, Options{Store: s})
		refuseTasks(s, func(r *task.Record) bool { return r.Outcome.Result != nil })
		ses := attach(t, d, "w", 1, "f")
		mustEnqueue(t, d, durableTask("bad", "x"))
		bad := assigned(t, ses)
		gate := s.Gate()
		answer(ses, bad, "y")
		gate <- struct{}{} // the result is refused
		synctest.Wait()
		var f Frame
		if ses.beat(time.Now(), time.Hour, true); ses.take(&f) {
			t.Errorf("%+v is sent before the failure is written", f)
		}
		gate <- struct{}{}
		synctest.Wait()
		if ses.beat(time.Now(), time.Hour, true); !ses.take(&f) || len(f.Acked) != 1 {
			t.Errorf("%+v is sent after it, want the acknowledgement", f)
		}
		close(gate)
	})
}

// If the store refuses the assignment of a task, the task fails and the worker never
// receives it.
func TestRefusedAssignment_IsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := open(t, Options{Store: s})
		mustEnqueue(t, d, durableTask("bad", "x"))
		mustEnqueue(t, d, durableTask("good", "x"))
		refuseTasks(s, func(r *task.Record) bool { return r.ID == "bad" && r.State == task.Running })
		p := readFrames(attach(t, d, "w", 2, "f"))
		r, err := d.WaitTask(context.Background(), "bad")
		if err != nil || r.State != task.Failed || r.Outcome.Failure.Reason != task.ReasonStoreRefused {
			t.Errorf("%+v, %v", r, err)
		}
		f := <-p.frames
		if len(f.Assign) != 1 || f.Assign[0].TaskID != "good" {
			t.Errorf("the worker gets %+v", f)
		}
		answer(p.ses, f.Assign[0], "y")
		synctest.Wait()
		if len(p.frames) > 0 {
			t.Errorf("the worker gets %+v too", <-p.frames)
		}
		checkInvariants(t, d)
	})
}

// If the store refuses every change of a task, the task is reported as failed and not
// written again; other tasks continue. After a restart the task has its last stored
// state.
func TestTaskThatCannotBeStoredAtAll_IsContained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		s := newStore()
		d := open(t, Options{Store: s, StoreCheck: time.Hour})
		p := readFrames(attach(t, d, "w", 1, "f"))
		mustEnqueue(t, d, durableTask("bad", "x"))
		refuseTasks(s, func(r *task.Record) bool { return r.ID == "bad" })
		answer(p.ses, p.task(), "y")
		r, err := d.WaitTask(ctx, "bad")
		if err != nil || r.State != task.Failed || r.Outcome.Failure.Reason != task.ReasonStoreRefused {
			t.Fatalf("%+v, %v", r, err)
		}
		time.Sleep(10 * time.Second)
		p.ses.Heard()
		writes := s.Writes()
		time.Sleep(10 * time.Second)
		if s.Writes() != writes {
			t.Errorf("%d writes without anything to write", s.Writes()-writes)
		}
		if r, err = d.Task(ctx, "bad"); err != nil || r.State != task.Failed {
			t.Errorf("later: %+v, %v", r, err)
		}
		p.ses.Heard()
		mustEnqueue(t, d, durableTask("good", "x"))
		answer(p.ses, p.task(), "y")
		if r, err := d.WaitTask(ctx, "good"); err != nil || r.State != task.Succeeded {
			t.Errorf("another one: %+v, %v", r, err)
		}
		checkInvariants(t, d)
		d2 := restart(t, s)
		defer d2.Close()
		if r, err := d2.Task(ctx, "bad"); err != nil || r.State != task.Running {
			t.Errorf("after a restart: %+v, %v", r, err)
		}
		refuseTasks(s, func(*task.Record) bool { return false })
		if r, err := d.RetryTask(ctx, "bad", RetryOptions{}); err != nil || r.State.Terminal() {
			t.Fatalf("a retry by hand: %+v, %v", r, err)
		}
		answer(p.ses, p.task(), "again")
		if r, err := d.WaitTask(ctx, "bad"); err != nil || string(r.Outcome.Result) != "again" {
			t.Errorf("its retry: %+v, %v", r, err)
		}
	})
}

// If the store refuses a pause, PauseFunction returns an error and the function is not
// paused.
func TestPauseFunction_StoreRefuses_DoesNotPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := open(t, Options{Store: s})
		s.Refuse(func(c *task.Change) string {
			if c.Setting != nil {
				return "it is poison"
			}
			return ""
		})
		if _, err := d.PauseFunction(context.Background(), "f", true); err == nil {
			t.Fatal("the pause was taken")
		}
		mustEnqueue(t, d, durableTask("t", "x"))
		assigned(t, attach(t, d, "w", 1, "f"))
	})
}

// If a write hangs, Close returns within StoreLimit, callers that wait for the write get
// an error, and no goroutine is left once the store responds.
func TestClose_WriteHangs_ReturnsWithinStoreLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d, err := Open(Options{Store: hangingStore{s}, StoreLimit: 4 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		ses := attach(t, d, "w", 1, "f")
		mustEnqueue(t, d, durableTask("before", "x"))
		assigned(t, ses)
		gate := s.Gate()
		enqueued := make(chan error, 1)
		go func() { enqueued <- enqueue(d, durableTask("t", "x")).Err }()
		synctest.Wait()
		began := time.Now()
		d.Close()
		if took := time.Since(began); took != 4*time.Second {
			t.Errorf("close took %v, want the limit of 4s", took)
		}
		if err := <-enqueued; !errors.Is(err, ErrClosed) {
			t.Errorf("who waited for the write has %v", err)
		}
		d.Close()
		close(gate)
		synctest.Wait()
	})
}

// A write that takes too long counts as failed. The dispatcher continues when the store
// responds again.
func TestWriteBeyondItsLimit_CountsAsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := open(t, Options{Store: s, StoreLimit: time.Second})
		answer := s.Break(storetest.Hangs)
		began := time.Now()
		e := enqueue(d, durableTask("t", "x"))
		if _, is := errors.AsType[*StoreError](e.Err); !is || !errors.Is(e.Err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), e.Err)
		}
		if d.Info().StoreError == nil {
			t.Error("nobody can see that the store fails")
		}
		answer()
		time.Sleep(10 * time.Second)
		mustEnqueue(t, d, durableTask("t", "x"))
	})
}

// hangingStore is a store that ignores the end of a write's context.
type hangingStore struct{ *storetest.Faulty }

func (s hangingStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	return s.Faulty.Write(context.WithoutCancel(ctx), changes)
}

func TestStoreLimits_AtTheirEdges(t *testing.T) {
	for _, c := range []struct {
		o  Options
		ok bool
	}{
		{Options{}, true},
		{Options{StoreLimit: minStoreLimit, ReadLimit: minStoreLimit, MaxReads: 1}, true},
		{Options{StoreLimit: minStoreLimit - 1}, false},
		{Options{ReadLimit: minStoreLimit - 1}, false},
		{Options{MaxReads: -1}, false},
	} {
		if _, err := c.o.validate(); (err == nil) != c.ok {
			t.Errorf("store limit %v, read limit %v, %d reads: %v", c.o.StoreLimit, c.o.ReadLimit, c.o.MaxReads, err)
		}
	}
}
