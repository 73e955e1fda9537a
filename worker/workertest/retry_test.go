package workertest

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"reparto/worker"
)

func TestStepKey_ChangesOnlyWithARetryFromANameOrANewTask(t *testing.T) {
	var keys []string
	h := asHandler(func(ctx context.Context) error {
		if _, err := worker.StepKey(ctx); err == nil {
			t.Error("the handler has a key outside a step")
		}
		twice := worker.StepOptions{Attempts: 2}
		return errorOf(worker.StepWith(ctx, "charge", twice, func(ctx context.Context) (int, error) {
			key, err := worker.StepKey(ctx)
			keys = append(keys, key)
			return 0, cmp.Or(err, errDeclined)
		}))
	})
	call := func(run *Run) {
		if _, err := run.Call(t.Context(), h, worker.Task{ID: "order"}); !errors.Is(err, errDeclined) {
			t.Fatal(err)
		}
	}
	var run Run
	call(&run)
	call(&run)
	if err := run.RetryFrom("charge"); err != nil {
		t.Fatal(err)
	}
	call(&run)
	call(new(Run))
	if len(keys[0]) != 32 || keys[1] != keys[0] || keys[2] != keys[0] || keys[4] == keys[0] || keys[6] == keys[0] {
		t.Errorf("got the keys %q", keys)
	}
}

func TestRepeatFailed_RepeatsTheNamedStepsOrAll(t *testing.T) {
	var ran string
	h := asHandler(func(ctx context.Context) error {
		for _, name := range []string{"a", "b"} {
			_, _ = worker.StepWith(ctx, name, worker.StepOptions{Decision: true}, func(context.Context) (int, error) {
				ran += name
				return 0, errDeclined
			})
		}
		return cmp.Or(step(ctx, "report", 1, nil), errors.New("a bug"))
	})
	var run Run
	plain := func() {}
	for _, before := range []func(){plain, plain, func() { run.RepeatFailed("b") }, func() { run.RepeatFailed() }} {
		before()
		_, _ = run.Call(t.Context(), h, worker.Task{})
		ran += ";"
	}
	if ran != "ab;;b;ab;" {
		t.Errorf("got the calls %q", ran)
	}
}

func TestCheckReplay_SentinelIsComparedAfterAWait_FailsUnlessItIsDeclared(t *testing.T) {
	h := func(ctx context.Context, _ worker.Task) ([]byte, error) {
		charged := step(ctx, "charge", 1, errDeclined)
		if err := worker.Sleep(ctx, "nap", time.Hour); err != nil || charged == errDeclined { //nolint:errorlint // the fault
			return []byte("declined"), err
		}
		return []byte("shipped"), nil
	}
	if got := checked(t, h); len(got) != 1 || !strings.Contains(got[0], "Options.Errors") {
		t.Errorf("got %q", got)
	}
	run := Run{CheckReplay: t, Errors: []error{errDeclined}}
	if result, err := run.Call(t.Context(), h, worker.Task{}); string(result) != "declined" {
		t.Errorf("got %q, %v", result, err)
	}
}

func TestCheckReplay_HandlerCountsTwice_Fails(t *testing.T) {
	got := checked(t, asHandler(func(ctx context.Context) error {
		total, err := worker.Saved[int](ctx, "total")
		return cmp.Or(err, worker.Checkpoint(ctx, "total", total+10), worker.Sleep(ctx, "nap", time.Hour))
	}))
	if len(got) != 1 || !strings.Contains(got[0], `"total": a replay changes`) {
		t.Errorf("got %q", got)
	}
}
