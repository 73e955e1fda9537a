package typed_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/schedules"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
	"reparto/worker/workertest"
)

func tenant(name string) client.Option {
	return client.WithMiddleware(func(_ context.Context, t *client.Outgoing) {
		t.Key = name
		t.Metadata["passes"] += "1"
	})
}

func TestJob_EachWayToEnqueue_HasTheOptionsAndTheMiddleware(t *testing.T) {
	b := repartotest.Start(t)
	ctx, c, tx := t.Context(), b.Client(tenant("acme")), b.Begin()
	job := typed.DefineJob[int]("a/b", typed.Options{MaxAttempts: 5, Priority: 4})
	b.Work(job.Handlers(func(ctx context.Context, _ worker.Task, _ int) error {
		deadline, _ := ctx.Deadline()
		return fmt.Errorf("%v left", time.Until(deadline).Round(10*time.Minute))
	}), worker.Options{Log: slog.New(slog.DiscardHandler)})
	direct, err1 := job.Enqueue(ctx, c, 1, typed.Options{Priority: 2})
	inTx, err2 := job.EnqueueTx(ctx, c, tx, 1, typed.Options{Priority: 2})
	all, err3 := job.EnqueueAll(ctx, c, []int{1}, typed.Options{Priority: 2})
	err4 := job.Schedule(ctx, c, 1, typed.Schedule{Every: time.Hour, Task: schedules.Task{Priority: 2}})
	if err := errors.Join(err1, err2, err3, err4, tx.Commit(ctx)); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{direct, inTx, all[0].ID, b.Trigger(ctx, "a:b")} {
		failure := b.Finish(ctx, id)
		info, err := c.Get(ctx, id, client.WithPayload())
		kept := info.ForgetAt.Sub(info.Finished).Round(time.Hour)
		got := fmt.Sprintln(info.FailedAttempts, info.Priority, info.Key, info.Metadata["passes"], kept, err)
		if got != "5 2 acme 1 168h0m0s <nil>\n" || !strings.Contains(fmt.Sprint(failure), "30m0s left") {
			t.Errorf("%s: %v: %s", id, failure, got)
		}
	}
}

func TestJob_AsAChild_HasItsOptions(t *testing.T) {
	b := repartotest.Start(t)
	job := typed.DefineJob[int]("f", typed.Options{Priority: 4}).Unique()
	b.Work(worker.Handlers{"parent": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		child, err := job.Start(ctx, "child", 1, worker.ChildTask{Detach: true})
		return []byte(child.ID), errors.Join(err, Welcome.OnAbort(ctx, "undo", User{}, worker.ChildTask{}))
	}}, worker.Options{})
	ctx, c := t.Context(), b.Client()
	out, err1 := c.Run(ctx, client.DurableTask{Function: "parent"})
	id, err2 := job.Enqueue(ctx, c, 1)
	info, err3 := c.Get(ctx, string(out.Result))
	if err := errors.Join(err1, err2, err3); err != nil || info.ID != id || info.MaxAttempts != 20 || info.Priority != 4 {
		t.Errorf("got %+v, %v; want the task %s", info, err, id)
	}
}

func TestUnique_MiddlewareSetsTheKey_DropsOnlyDuplicatesOfOneTenant(t *testing.T) {
	b := repartotest.Start(t)
	ctx, job, long := t.Context(), typed.DefineJob[int]("f").Unique(), strings.Repeat("é", 63)
	for _, c := range []*client.Client{b.Client(tenant(long + "a")), b.Client(tenant(long + "b"))} {
		for _, n := range []int{1, 2, 1} {
			tx := b.Begin()
			_, err1 := job.EnqueueTx(ctx, c, tx, n)
			_, err2 := job.Enqueue(ctx, c, n)
			if err := errors.Join(err1, err2, tx.Commit(ctx)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if got := repartotest.Enqueued(ctx, b, job); !slices.Equal(got, []int{1, 2, 1, 2}) {
		t.Errorf("got %v", got)
	}
}

func TestUnique_TransactionWithoutABalancer_Commits(t *testing.T) {
	b, job := repartotest.Start(t), typed.DefineJob[int]("f").Unique()
	c, err := typed.Connect("unix:" + filepath.Join(t.TempDir(), "none"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	tx := b.Begin()
	_, err = job.EnqueueTx(t.Context(), c, tx, 1)
	if err = errors.Join(err, tx.Commit(t.Context())); err != nil || len(repartotest.Enqueued(t.Context(), b, job)) != 1 {
		t.Errorf("the task is missing: %v", err)
	}
}

func TestSchedule_PausedByAnOperator_StaysPaused(t *testing.T) {
	ctx, c := t.Context(), repartotest.Start(t).Client()
	err1 := Welcome.Schedule(ctx, c, User{}, typed.Schedule{Every: time.Hour})
	_, err2 := schedules.New(c).Pause(ctx, Welcome.Name(), "")
	err3 := Welcome.Schedule(ctx, c, User{}, typed.Schedule{Every: time.Hour})
	info, err4 := schedules.New(c).Get(ctx, Welcome.Name())
	if err := errors.Join(err1, err2, err3, err4); err != nil || !info.Paused {
		t.Errorf("got %+v, %v", info, err)
	}
}

func TestJob_Error_IsRetriedUnlessSomethingElseIsAskedFor(t *testing.T) {
	policy := worker.RetryPolicy{On: []error{io.EOF}, Backoff: time.Minute}
	for name, c := range map[string]struct {
		err    error
		policy bool
		want   worker.Verdict
	}{
		"plain":             {io.EOF, false, worker.Verdict{Retry: true}},
		"Fail":              {worker.Fail("X", io.EOF), false, worker.Verdict{Reason: "X"}},
		"Fatal":             {worker.Fatal(io.EOF), false, worker.Verdict{Fatal: true}},
		"Snooze":            {worker.Snooze(time.Hour), true, worker.Verdict{Snooze: true, After: time.Hour}},
		"in the policy":     {io.EOF, true, worker.Verdict{Retry: true, After: time.Minute}},
		"not in the policy": {io.ErrShortWrite, true, worker.Verdict{}},
	} {
		h := Welcome.Handlers(func(context.Context, worker.Task, User) error { return c.err })[Welcome.Name()]
		if c.policy {
			h = policy.Wrap(h)
		}
		_, err := h(t.Context(), worker.Task{Payload: []byte("{}")})
		if worker.VerdictOf(err) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %v with %+v", name, err, worker.VerdictOf(err))
		}
	}
}

func TestJob_FailedCall_RetriesAStepButNoChild(t *testing.T) {
	parent := typed.DefineJob[bool]("parent").Handlers(func(ctx context.Context, _ worker.Task, step bool) error {
		if !step {
			_, err := Resize.Call(ctx, "empty", Image{}, worker.ChildTask{})
			return err
		}
		return worker.DoWith(ctx, "slow", worker.StepOptions{Timeout: time.Millisecond}, func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
	})
	for _, step := range []bool{true, false} {
		run := workertest.Run{Children: Resize.Handlers(resize)}
		_, err := run.Call(t.Context(), parent["parent"], worker.Task{Payload: fmt.Append(nil, step)})
		if v := worker.VerdictOf(err); v.Retry != step || v.Reason == "" {
			t.Errorf("got %v with %+v", err, v)
		}
	}
}

func TestJob_PayloadOfAnotherType_FailsAtOnceAndIsLogged(t *testing.T) {
	var log testkit.Output
	b := repartotest.Start(t)
	b.Work(Welcome.Handlers(welcome), worker.Options{Log: slog.New(slog.NewTextHandler(&log, nil)), LogErrorText: true})
	_, err := b.Client().Run(t.Context(), client.DurableTask{Function: Welcome.Name(), Payload: []byte("7")})
	if got := log.String(); err == nil || !strings.Contains(got, `attempt=1 error="json: cannot unmarshal`) {
		t.Errorf("got %v, and the log:\n%s", err, got)
	}
}
