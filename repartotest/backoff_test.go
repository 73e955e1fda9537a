package repartotest_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

const month = 30 * 24 * time.Hour

var errFull = errors.New("mailbox full")

func TestPause_AfterTheLastError_IsWhatWasAskedFor(t *testing.T) {
	retry, snooze := worker.Retry(errFull, 0), worker.Snooze(time.Hour)
	for name, c := range map[string]struct {
		backoff client.Backoff
		errors  []error
		want    time.Duration
	}{
		"policy, after snoozes": {errors: []error{snooze, errFull, snooze, snooze, errFull}, want: 20 * time.Minute},
		"long first wait":       {client.Backoff{Initial: time.Hour}, []error{retry, retry}, time.Hour},
		"own multiplier": {
			client.Backoff{Initial: 10 * time.Minute, Multiplier: 3}, []error{retry, retry}, 30 * time.Minute,
		},
		"own maximum":            {client.Backoff{Initial: 2 * time.Hour, Maximum: time.Hour}, []error{retry}, time.Hour},
		"snooze beyond the week": {errors: []error{worker.Snooze(month)}, want: month},
		"retry beyond the week":  {errors: []error{worker.Retry(errFull, month)}, want: month},
	} {
		t.Run(name, func(t *testing.T) {
			b := repartotest.Start(t)
			fail := func(_ context.Context, t worker.Task) ([]byte, error) { return nil, c.errors[t.Attempt-1] }
			b.Work(worker.Handlers{"f": worker.RetryPolicy{Backoff: 10 * time.Minute}.Wrap(fail)}, worker.Options{})
			tasks := b.Client()
			id, err := tasks.Enqueue(t.Context(), client.DurableTask{Function: "f", Backoff: c.backoff})
			var info client.TaskInfo
			for i := range c.errors {
				if i > 0 {
					_, err = tasks.RunNow(t.Context(), id)
				}
				if err != nil {
					t.Fatal(err)
				}
				testkit.Eventually(t, "the attempt ends", func() bool {
					info, err = tasks.Get(t.Context(), id)
					return len(info.Attempts) > i && info.State != client.Running
				})
			}
			got := info.RunAt.Sub(info.Attempts[len(c.errors)-1].Ended).Round(time.Minute)
			if info.State != client.Scheduled || got != c.want || !info.ExpireAt.After(info.RunAt) {
				t.Errorf("%s for %v, and expires at %v; want a pause of %v", info.State, got, info.ExpireAt, c.want)
			}
		})
	}
}

func TestAttemptTimeout_AboveTheDefaultLimit_Applies(t *testing.T) {
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		deadline, _ := ctx.Deadline()
		return []byte(time.Until(deadline).Round(time.Hour).String()), nil
	}}, worker.Options{})
	call, err1 := b.Client().Submit(t.Context(), client.Task{Function: "f", AttemptTimeout: 2 * time.Hour})
	job, err2 := b.Client().Run(t.Context(), client.DurableTask{Function: "f", AttemptTimeout: month})
	if string(call.Result) != "2h0m0s" || string(job.Result) != month.String() {
		t.Errorf("got %s (%v) and %s (%v)", call.Result, err1, job.Result, err2)
	}
}

func TestLog_AttemptsUsedUp_HasOneLine(t *testing.T) {
	for want, c := range map[string]struct {
		timeout time.Duration
		redacts bool
		step    bool
	}{
		`attempt=2 reason=HANDLER_ERROR error="mailbox full"`: {},
		`attempt=3 reason=HANDLER_ERROR error="mailbox full"`: {step: true}, // progress renews the attempts
		`attempt=2 reason=HANDLER_ERROR error="an error;`:     {redacts: true},
		`attempt=2 reason=ATTEMPT_TIMEOUT`:                    {timeout: 500 * time.Millisecond},
	} {
		var log testkit.Output
		t.Run(want, func(t *testing.T) { // its end waits for the worker
			b := repartotest.Start(t)
			b.Work(worker.Handlers{"f": func(ctx context.Context, t worker.Task) (_ []byte, err error) {
				if c.timeout > 0 {
					<-ctx.Done()
				}
				if c.step && t.Attempt > 1 {
					err = worker.Do(ctx, "render", func(context.Context) error { return nil })
				}
				return nil, worker.Retry(errors.Join(errFull, err), time.Millisecond)
			}}, worker.Options{Log: slog.New(slog.NewTextHandler(&log, nil)), LogErrorText: !c.redacts})
			task := client.DurableTask{Function: "f", MaxAttempts: 2, AttemptTimeout: c.timeout}
			if _, err := b.Client().Run(t.Context(), task); err == nil {
				t.Error("the task has succeeded")
			}
		})
		if got := log.String(); strings.Count(got, "level=ERROR") != 1 || !strings.Contains(got, want) {
			t.Errorf("want one error with %s; got:\n%s", want, got)
		}
	}
}

func TestFunction_NameWithAColon_RefusalShowsOneThatWorks(t *testing.T) {
	_, byBalancer := repartotest.Start(t).Client().Enqueue(t.Context(), client.DurableTask{Function: "mail:send"})
	byWorker := worker.Run(t.Context(), nil, worker.Handlers{"mail:send": worker.JSON(add)}, worker.Options{})
	for _, err := range []error{byBalancer, byWorker} {
		if err == nil || !strings.Contains(err.Error(), `as in "mail.send"`) {
			t.Errorf("got %v", err)
		}
	}
}

func TestMerge_Duplicate_Warns(t *testing.T) {
	var log testkit.Output
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	merged := worker.Merge(worker.Handlers{"a": nil, "b": worker.JSON(add)}, worker.Handlers{"a": worker.JSON(add)})
	if got := log.String(); strings.Count(got, "WARN") != 1 || !strings.Contains(got, "function=a") || merged["a"] == nil {
		t.Errorf("got %v, and the log %q", merged, got)
	}
}

func add(_ context.Context, _ worker.Task, numbers [2]int) (int, error) {
	return numbers[0] + numbers[1], nil
}
