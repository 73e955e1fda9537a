package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// pair starts two balancers on one store in a bubble.
func pair(t *testing.T, test func(t *testing.T, a, b *balancer)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		test(t, startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{}))
	})
}

func TestWaitTask_HeldByAnother_ReturnsTheOutcomeAtOnce(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		w := a.attach(t, "w")
		time.AfterFunc(10*time.Second, func() { w.answer(<-w.assigned, "y") })
		began := time.Now()
		r, err := b.WaitTask(t.Context(), "t")
		if err != nil || r.State != task.Succeeded || string(r.Outcome.Result) != "y" {
			t.Fatalf("%+v, %v", r, err)
		}
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("it took %v, want 10s: the holder must report the outcome", took)
		}
	})
}

func TestWaitTask_HeldByAnother_ReturnsTheStateWhenItsContextEnds(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if r, err := b.WaitTask(ctx, "t"); err != nil || r.State != task.Queued {
			t.Errorf("%+v, %v, want a queued task", r, err)
		}
		if n := b.c.watcher.Len(); n != 0 {
			t.Errorf("%d tasks are still awaited", n)
		}
	})
}

// Without reports of the holder, the store is queried.
func TestWaitTask_NoReport_ReturnsTheOutcomeSoon(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		w := a.attach(t, "w")
		time.AfterFunc(10*time.Second, func() {
			a.c.reports.expire(0)
			w.answer(<-w.assigned, "y")
		})
		began := time.Now()
		if r, err := b.WaitTask(t.Context(), "t"); err != nil || r.State != task.Succeeded || time.Since(began) > 12*time.Second {
			t.Fatalf("%+v, %v after %v", r, err, time.Since(began))
		}
	})
}

// Many waits share one query at a time.
func TestWaitTask_ManyTasks_ShareQueries(t *testing.T) {
	testkit.Long(t)
	pair(t, func(t *testing.T, a, b *balancer) {
		const tasks = 10_000
		batch := make([]dispatch.Enqueuing, tasks)
		for i := range batch {
			batch[i].Task = durable(fmt.Sprint("t", i))
		}
		a.Enqueue(t.Context(), batch)
		var done atomic.Int64
		for i := range batch {
			go func() {
				if r, err := b.WaitTask(t.Context(), batch[i].Task.ID); err == nil && r.State == task.Succeeded {
					done.Add(1)
				}
			}()
		}
		time.Sleep(20 * time.Second)
		if n := b.store.queries.Load(); n == 0 || n > 21 {
			t.Errorf("%d queries in 20s, want at most one a second", n)
		}
		a.attach(t, "w").work()
		time.Sleep(2 * time.Second)
		if n := done.Load(); n != tasks {
			t.Errorf("%d of %d waits have returned an outcome", n, tasks)
		}
	})
}

func TestCancelTask_HeldByAnother_CancelsIt(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "queued", "running")
		w := a.attach(t, "w")
		<-w.assigned
		for _, id := range []string{"queued", "running"} {
			if r, err := b.CancelTask(t.Context(), id); err != nil || r.State != task.Cancelled {
				t.Errorf("%s: %+v, %v", id, r, err)
			}
		}
		synctest.Wait()
		if len(w.cancels) != 2 {
			t.Errorf("the worker was asked to stop %d tasks, want 2", len(w.cancels))
		}
		if _, err := b.CancelTask(t.Context(), "none"); err != dispatch.ErrTaskNotFound {
			t.Errorf("an unknown task: %v", err)
		}
	})
}

// A caller must not believe that the task is cancelled before it is. The balancer that
// adopts the task cancels it.
func TestCancelTask_HolderHangs_ReturnsAnErrorAndCancelsLater(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		time.Sleep(20 * time.Second)
		a.store.cut.Store(true)
		_, err := b.CancelTask(t.Context(), "t")
		if _, is := errors.AsType[*dispatch.StoreError](err); !is || !strings.Contains(err.Error(), "balancer-1") {
			t.Errorf("%v, want a StoreError that names the holder", err)
		}
		if r, err := b.WaitTask(t.Context(), "t"); err != nil || r.State != task.Cancelled {
			t.Errorf("later: %+v, %v", r, err)
		}
	})
}

func TestRetryTask_AtBothBalancers_RunsOnce(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		if _, err := a.CancelTask(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		results := make(chan error, 2)
		for _, x := range []*balancer{a, b} {
			go func() {
				r, err := x.RetryTask(t.Context(), "t", dispatch.RetryOptions{})
				if err == nil && r.State != task.Queued {
					err = fmt.Errorf("it is %v", r.State)
				}
				results <- err
			}()
		}
		for range 2 {
			if err := <-results; err != nil && err != dispatch.ErrNotFinished {
				t.Error(err)
			}
		}
		v, w := a.attach(t, "v"), b.attach(t, "w")
		synctest.Wait()
		if n := len(v.assigned) + len(w.assigned); n != 1 {
			t.Errorf("the task was assigned %d times", n)
		}
		if a.Holds("t") == b.Holds("t") {
			t.Errorf("held by a: %v, by b: %v", a.Holds("t"), b.Holds("t"))
		}
	})
}

func TestRetryTask_WriteFails_TakesEffectThenOrNever(t *testing.T) {
	for want, fault := range map[task.State]func(*sharedStore) *atomic.Bool{
		task.Cancelled: func(s *sharedStore) *atomic.Bool { return &s.cut },
		task.Running:   func(s *sharedStore) *atomic.Bool { return &s.unsure },
	} {
		pair(t, func(t *testing.T, a, b *balancer) {
			a.enqueue(t, "t")
			if _, err := a.CancelTask(t.Context(), "t"); err != nil {
				t.Fatal(err)
			}
			a.attach(t, "w")
			fault(a.store).Store(true)
			if r, err := a.RetryTask(t.Context(), "t", dispatch.RetryOptions{}); err == nil {
				t.Fatalf("the retry is acknowledged: %+v", r)
			}
			time.Sleep(time.Second)
			fault(a.store).Store(false)
			time.Sleep(5 * time.Second)
			if r, err := b.Task(t.Context(), "t"); err != nil || r.State != want || a.Holds("t") == want.Terminal() {
				t.Errorf("got %+v, %v, held: %v; want %v", r, err, a.Holds("t"), want)
			}
		})
	}
}

func TestRetryTask_UnderKeepLatest_ReplacesOnlyOnceItIsStored(t *testing.T) {
	pair(t, func(t *testing.T, a, _ *balancer) {
		a.limit(t, task.FunctionLimits{KeyMaxRunning: 1, OnLimit: task.KeepLatest})
		a.enqueue(t, "retried")
		if _, err := a.CancelTask(t.Context(), "retried"); err != nil {
			t.Fatal(err)
		}
		a.enqueue(t, "waits")
		w := a.attach(t, "w")
		first := <-w.assigned
		w.Results([]dispatch.Result{{TaskID: "waits", Attempt: 1, Token: first.Token, Failure: &task.Failure{Retry: true, RetryAfter: time.Minute}}})
		<-w.acked
		for _, fails := range []bool{true, false} {
			a.store.cut.Store(fails)
			_, err := a.RetryTask(t.Context(), "retried", dispatch.RetryOptions{})
			a.store.cut.Store(false)
			time.Sleep(5 * time.Second)
			if waits := a.record(t, "waits"); (err != nil) != fails || waits.State.Terminal() == fails {
				t.Fatalf("the write fails: %v, but the retry returns %v, and the other task is %v", fails, err, waits.State)
			}
		}
	})
}

func TestExplainTask_HeldByAnother_AsksIt(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		a.attach(t, "w")
		time.Sleep(3 * time.Second)
		x, err := b.ExplainTask(t.Context(), "t")
		if err != nil || x.WorkerID != "w" || x.Running != 3*time.Second || x.Holder != "" || x.Record.State != task.Running {
			t.Errorf("%+v, %v", x, err)
		}
		a.hang()
		if x, err = b.ExplainTask(t.Context(), "t"); err != nil || x.Holder != "balancer-1" || x.Record.State != task.Running {
			t.Errorf("without an answer: %+v, %v", x, err)
		}
	})
}

func TestPauseFunction_AtAnother_StopsAssignments(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		w := a.attach(t, "w")
		if _, err := b.PauseFunction(t.Context(), "f", true); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		a.enqueue(t, "t")
		synctest.Wait()
		if len(w.assigned) != 0 {
			t.Fatal("a task of a paused function was assigned")
		}
		if was, err := b.PauseFunction(t.Context(), "f", false); !was || err != nil {
			t.Fatalf("was paused: %v, %v", was, err)
		}
		synctest.Wait()
		if len(w.assigned) != 1 {
			t.Error("the function is still paused")
		}
	})
}

// Its connection for events was lost, so it does not know of the pause yet.
func TestPauseFunction_PausedAtAnotherJustNow_IsResumed(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		b.stop()
		b.ended.Wait()
		if _, err := a.PauseFunction(t.Context(), "f", true); err != nil {
			t.Fatal(err)
		}
		if _, err := b.PauseFunction(t.Context(), "f", false); err != nil {
			t.Fatal(err)
		}
		w := a.attach(t, "w")
		a.enqueue(t, "t")
		synctest.Wait()
		if len(w.assigned) != 1 {
			t.Error("the function is still paused")
		}
	})
}

func TestEnqueue_IDOfATaskOfAnother_StoreDecides(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		other := durable("t")
		other.Payload = []byte("y")
		other.Fingerprint = other.Content()
		batch := []dispatch.Enqueuing{{Task: durable("t")}, {Task: other}}
		b.Enqueue(t.Context(), batch[:1])
		b.Enqueue(t.Context(), batch[1:])
		if e := batch[0]; e.Err != nil || !e.Existed || e.State != task.Queued {
			t.Errorf("the same task: %+v", e)
		}
		if e := batch[1]; e.Err != dispatch.ErrIDConflict {
			t.Errorf("another task: %+v", e)
		}
	})
}

// A worker that has reconnected to another balancer keeps its results until the holder
// will get them. What it still runs is cancelled.
func TestResult_OfATaskOfAnother_IsDeliveredBeforeItIsAcknowledged(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "done", "running")
		w := a.attach(t, "w")
		done, running := <-w.assigned, <-w.assigned
		w.Detach(dispatch.ErrBroken)
		b.store.cut.Store(true)
		w = b.attach(t, "w", dispatch.Claim{TaskID: done.TaskID, Attempt: 1, Token: done.Token, Finished: true},
			dispatch.Claim{TaskID: running.TaskID, Attempt: 1, Token: running.Token})
		w.answer(done, "y")
		time.Sleep(5 * time.Second)
		if len(w.acked) > 0 {
			t.Fatal("the result is acknowledged, and nobody else has it")
		}
		cancelled := false
		for range len(w.cancels) {
			cancelled = cancelled || (<-w.cancels).Token == running.Token
		}
		if !cancelled {
			t.Error("the task that still runs is not cancelled, although another balancer holds it")
		}
		b.store.cut.Store(false)
		if r, err := a.WaitTask(t.Context(), done.TaskID); err != nil || string(r.Outcome.Result) != "y" {
			t.Errorf("%+v, %v", r, err)
		}
		w.Drain()                   // so that acknowledgements come at once
		time.Sleep(3 * time.Second) // the longest pause between two tries
		if len(w.acked) != 1 || <-w.acked != done.Token {
			t.Errorf("the result is not acknowledged")
		}
	})
}

// A balancer that can't handle a message must neither end nor keep the message, which would
// end each balancer that adopts the journal.
func TestRun_DamagedMessages_AreDiscarded(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		var damaged []task.Message
		for kind := range mail.AnswerLoad + 10 { // some are of a later version
			for _, body := range []string{"", "x", "{}", `{"Answer":{},"Load":{}}`} {
				damaged = append(damaged, task.Message{Journal: b.c.ownJournal(), Kind: kind, Body: []byte(body)})
			}
		}
		if err := a.store.Send(t.Context(), damaged); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // until each has asked the other for its features
		b.end()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), time.Second)
		defer cancel()
		for {
			in, err := b.store.Receive(ctx)
			if err != nil {
				break
			}
			if len(in.Messages) > 0 {
				t.Fatalf("%d messages are left, the first of kind %d with %q", len(in.Messages), in.Messages[0].Kind, in.Messages[0].Body)
			}
		}
	})
}
