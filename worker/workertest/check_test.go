package workertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/worker"
)

type reports []string

func (r *reports) Helper()                           {}
func (r *reports) Errorf(format string, args ...any) { *r = append(*r, fmt.Sprintf(format, args...)) }

var errDeclined = errors.New("declined")

func errorOf[T any](_ T, err error) error { return err }

func step[T any](ctx context.Context, name string, value T, err error) error {
	return errorOf(worker.Step(ctx, name, func(context.Context) (T, error) { return value, err }))
}

var echo = worker.Handlers{"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }}

func asHandler(f func(context.Context) error) worker.Handler {
	return func(ctx context.Context, _ worker.Task) ([]byte, error) { return nil, f(ctx) }
}

// checked returns what CheckReplay reports for a handler.
func checked(t *testing.T, h worker.Handler) (got reports) {
	synctest.Test(t, func(t *testing.T) {
		run := Run{Children: echo, CheckReplay: &got}
		if _, err := run.Call(t.Context(), h, worker.Task{}); err != nil {
			t.Error(err)
		}
	})
	return got
}

func TestCheckReplay_FaultyHandler_FailsWithTheNameOfTheCall(t *testing.T) {
	var passes int
	changing := func() int { passes++; return passes }
	for want, h := range map[string]worker.Handler{
		`comes to the step "other"`: asHandler(func(ctx context.Context) error {
			if changing() > 1 {
				return step(ctx, "other", 1, nil)
			}
			return step(ctx, "first", 1, nil)
		}),
		`skips the step "once"`: asHandler(func(ctx context.Context) error {
			if changing() > 1 {
				return nil
			}
			return errors.Join(step(ctx, "once", 1, nil), worker.Sleep(ctx, "nap", time.Second))
		}),
		`the child "mail" gets another value`: asHandler(func(ctx context.Context) error {
			return errorOf(worker.Start(ctx, "mail", worker.ChildTask{Function: "echo", Payload: fmt.Append(nil, changing())}))
		}),
		`the checkpoint "count" gets another value`: asHandler(func(ctx context.Context) error {
			count, err := worker.Saved[int](ctx, "count")
			return errors.Join(err, worker.Checkpoint(ctx, "count", count+1))
		}),
		`"receipt": a value changes`: asHandler(func(ctx context.Context) error {
			return step(ctx, "receipt", struct{ Total, id int }{1, 1}, nil)
		}),
		`skips the step "release"`: asHandler(func(ctx context.Context) error {
			if err := step(ctx, "charge", 1, errDeclined); err != errDeclined { //nolint:errorlint // the fault
				return err
			}
			return step(ctx, "release", 1, nil)
		}),
		`skips the step "create"`: asHandler(func(ctx context.Context) error {
			missing := step(ctx, "find", 1, errDeclined) == errDeclined //nolint:errorlint // the fault
			if err := step(ctx, "log", 1, nil); err != nil || !missing {
				return err
			}
			return step(ctx, "create", 1, nil)
		}),
		`after the step "last", instead of "1"`: func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return fmt.Append(nil, changing()), step(ctx, "last", 1, nil)
		},
		`after the step "fill"`: func(ctx context.Context, _ worker.Task) (filled []byte, _ error) {
			_, err := worker.Step(ctx, "fill", func(context.Context) (int, error) { filled = []byte("x"); return 1, nil })
			return filled, err
		},
		`blocks after the step "signal"`: asHandler(func(ctx context.Context) error {
			signal := make(chan int, 1)
			_, err := worker.Step(ctx, "signal", func(context.Context) (int, error) { signal <- 1; return 1, nil })
			if err == nil {
				select {
				case <-signal:
				case <-ctx.Done():
				}
			}
			return err
		}),
	} {
		passes = 0
		if got := checked(t, h); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestCheckReplay_CorrectHandlerWithEffects_PassesAndRepeatsNone(t *testing.T) {
	var effects []string
	var charges int
	effect := func(ctx context.Context, name string) error {
		return errorOf(worker.Step(ctx, name, func(context.Context) (time.Time, error) {
			effects = append(effects, name)
			return time.Now(), nil
		}))
	}
	charge := func(context.Context) (int, error) {
		if charges++; charges < 3 {
			return 0, errDeclined
		}
		return charges, nil
	}
	got := checked(t, asHandler(func(ctx context.Context) error {
		defer func() { _ = effect(ctx, "deferred") }()
		for try := 0; errors.Is(errorOf(worker.Step(ctx, "charge", charge)), errDeclined); try++ {
			if err := worker.Sleep(ctx, fmt.Sprint("pause/", try), time.Hour); err != nil {
				return err
			}
		}
		var tasks []worker.ChildTask
		for item := range map[string]bool{"a": true, "b": true, "c": true} {
			tasks = append(tasks, worker.ChildTask{Function: "echo", Payload: []byte(item)})
		}
		children, err := worker.StartAll(ctx, "part", tasks)
		if err != nil {
			return err
		}
		g, inner := errgroup.WithContext(ctx)
		g.Go(func() error { return errorOf(worker.WaitAny(inner, "first", children...)) })
		g.Go(func() error { return errors.Join(effect(inner, "a"), effect(inner, "b")) })
		err = g.Wait()
		for at, _ := worker.Saved[int](ctx, "at"); at < 3 && err == nil; at++ {
			err = errors.Join(effect(ctx, fmt.Sprint("page/", at)), worker.Checkpoint(ctx, "at", at+1))
		}
		return err
	}))
	if all := strings.Join(effects, " "); len(got) > 0 || charges != 3 || all != "a b page/0 page/1 page/2 deferred" {
		t.Errorf("got %q after %d charges and the effects %s", got, charges, all)
	}
}

func TestRun_AboveALimit_FailsAsWithABalancer(t *testing.T) {
	large := make([]byte, 1001)
	saveLarge := func(ctx context.Context) error { return step(ctx, "a", large, nil) }
	returnLarge := func(context.Context, worker.Task) ([]byte, error) { return large, nil }
	call := func(payload []byte) worker.Handler {
		return func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return worker.Call(ctx, "a", worker.ChildTask{Function: "echo", Payload: payload})
		}
	}
	for name, c := range map[string]struct {
		handler    worker.Handler
		maxPayload int
		want       string
	}{
		"value":   {asHandler(saveLarge), 1000, "NOTES_TOO_LARGE"},
		"payload": {call(large), 1000, "PAYLOAD_TOO_LARGE"},
		"default": {call(make([]byte, 3<<20+1)), 0, "PAYLOAD_TOO_LARGE"},
		"result":  {returnLarge, 1000, "the result has 1001 bytes"},
		"names": {asHandler(func(ctx context.Context) error {
			_, err := worker.StartAll(ctx, "a", slices.Repeat([]worker.ChildTask{{Function: "echo"}}, 10_000))
			return errors.Join(err, step(ctx, "more", 1, nil))
		}), 0, `"more": TOO_MANY_STEPS`},
	} {
		run := Run{Children: echo, MaxPayload: c.maxPayload}
		if _, err := run.Call(t.Context(), c.handler, worker.Task{}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}

func TestRun_ManualChildGetsNoAnswer_ExpiresWithTheTime(t *testing.T) {
	ask := func(ctx context.Context) error {
		return errorOf(worker.Call(ctx, "ask", worker.ChildTask{Function: "approve", Manual: true, TTL: 72 * time.Hour}))
	}
	expired := func(err error) bool {
		e, ok := errors.AsType[*worker.ChildError](err)
		return ok && e.State == "EXPIRED" && e.Reason == "TASK_EXPIRED"
	}
	synctest.Test(t, func(t *testing.T) {
		var run Run
		for i, passes := range []time.Duration{0, 71 * time.Hour, time.Hour} {
			run.Advance(passes)
			if _, err := run.Call(t.Context(), asHandler(ask), worker.Task{}); expired(err) != (i == 2) {
				t.Errorf("call %d: got %v", i, err)
			}
		}
		_, err := new(Run).Call(t.Context(), asHandler(func(ctx context.Context) error {
			g, ctx := errgroup.WithContext(ctx)
			g.Go(func() error { return ask(ctx) })
			g.Go(func() error { return errors.Join(worker.Sleep(ctx, "limit", 100*time.Hour), errDeclined) })
			return g.Wait()
		}), worker.Task{})
		if !expired(err) {
			t.Errorf("beside a longer sleep: got %v", err)
		}
	})
}

func TestRun_StepRunsUntilASleepEnds_DoesNotHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := new(Run).Call(t.Context(), asHandler(func(ctx context.Context) error {
			g, ctx := errgroup.WithContext(ctx)
			g.Go(func() error {
				return errorOf(worker.Step(ctx, "hung", func(ctx context.Context) (int, error) {
					<-ctx.Done()
					return 0, ctx.Err()
				}))
			})
			g.Go(func() error { return errors.Join(worker.Sleep(ctx, "limit", time.Hour), errDeclined) })
			return g.Wait()
		}), worker.Task{})
		if !errors.Is(err, errDeclined) {
			t.Errorf("got %v", err)
		}
	})
}
