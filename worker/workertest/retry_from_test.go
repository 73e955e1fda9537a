package workertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"reparto/worker"
	"reparto/worker/workertest"
)

func TestRetryFrom_AFallback_RepeatsTheFirstStepUnlessFailuresAreKept(t *testing.T) {
	for want, retry := range map[int]func(*workertest.Run, string) error{
		1: (*workertest.Run).RetryFromKeepingFailures, 2: (*workertest.Run).RetryFrom,
	} {
		calls, down := 0, errors.New("down")
		handler := func(ctx context.Context, _ worker.Task) ([]byte, error) {
			_ = worker.Do(ctx, "first", func(context.Context) error {
				calls++
				return down
			})
			return nil, worker.Do(ctx, "second", func(context.Context) error { return errors.New("no reply") })
		}
		run := &workertest.Run{}
		_, _ = run.Call(t.Context(), handler, worker.Task{})
		err := retry(run, "second")
		_, _ = run.Call(t.Context(), handler, worker.Task{})
		if err != nil || calls != want {
			t.Errorf("got %d calls and %v, want %d", calls, err, want)
		}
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
