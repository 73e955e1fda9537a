package workertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"reparto/worker"
	"reparto/worker/workertest"
)

func TestRetryFrom_AFallback_KeepsTheFailureOfTheFirstStep(t *testing.T) {
	calls := 0
	handler := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		_ = worker.Do(ctx, "first", func(context.Context) error {
			calls++
			return errors.New("down")
		})
		return nil, worker.Do(ctx, "second", func(context.Context) error { return errors.New("no reply") })
	}
	run := &workertest.Run{}
	_, _ = run.Call(t.Context(), handler, worker.Task{})
	err := run.RetryFrom("second")
	_, _ = run.Call(t.Context(), handler, worker.Task{})
	if err != nil || calls != 1 {
		t.Errorf("got %d calls and %v, want 1", calls, err)
	}
}

func TestRepeatFailed_AFailedChild_RunsOnlyThatChildAgain(t *testing.T) {
	calls := map[string]int{}
	bank := func(_ context.Context, task worker.Task) ([]byte, error) {
		calls[string(task.Payload)]++
		return nil, errors.New("down")
	}
	handler := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		for _, name := range []string{"first", "second"} {
			_, _ = worker.Call(ctx, name, worker.ChildTask{Function: "bank", Payload: []byte(name)})
		}
		return nil, worker.Do(ctx, "report", func(context.Context) error { return errors.New("no reply") })
	}
	run := &workertest.Run{Children: worker.Handlers{"bank": bank}}
	_, _ = run.Call(t.Context(), handler, worker.Task{})
	run.RepeatFailed("first")
	_, _ = run.Call(t.Context(), handler, worker.Task{})
	if calls["first"] != 2 || calls["second"] != 1 {
		t.Errorf("got the calls %v", calls)
	}
}

func TestRetryFrom_TheEnd_ForgetsNoStepAndNoFailure(t *testing.T) {
	var calls []string
	handler := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		step := func(name string, err error) error {
			return worker.Do(ctx, name, func(context.Context) error {
				calls = append(calls, name)
				return err
			})
		}
		_ = worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "release"})
		_ = step("reserve", nil)
		_ = step("first", errors.New("down"))
		return nil, step("second", errors.New("no reply"))
	}
	run := &workertest.Run{}
	_, _ = run.Call(t.Context(), handler, worker.Task{})
	err := run.RetryFrom(":end")
	_, _ = run.Call(t.Context(), handler, worker.Task{})
	if got := strings.Join(calls, " "); err != nil || got != "reserve first second second" {
		t.Errorf("got the calls %q and %v", got, err)
	}
}
