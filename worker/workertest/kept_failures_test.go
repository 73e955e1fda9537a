package workertest_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"testing"
	"time"

	"reparto/worker"
	"reparto/worker/workertest"
)

// outage has a step "flaky" that fails in its first call, and the log of a worker.
type outage struct {
	run     workertest.Run
	options worker.StepOptions
	calls   int
	log     strings.Builder
}

func newOutage(t *testing.T) *outage {
	t.Helper()
	o, before := &outage{}, log.Writer()
	t.Cleanup(func() { log.SetOutput(before) })
	log.SetOutput(&o.log)
	return o
}

func (o *outage) flaky(ctx context.Context) error {
	_, err := worker.StepWith(ctx, "flaky", o.options, func(context.Context) (int, error) {
		o.calls++
		if o.calls == 1 {
			return 0, errors.New("timeout")
		}
		return 0, nil
	})
	return err
}

// attempt makes some attempts, and returns the error of the last.
func (o *outage) attempt(ctx context.Context, count int, h func(context.Context, *outage) error) (err error) {
	handler := func(ctx context.Context, _ worker.Task) ([]byte, error) { return nil, h(ctx, o) }
	for range count {
		_, err = o.run.Call(ctx, handler, worker.Task{})
	}
	return err
}

func (o *outage) wantLog(t *testing.T, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(o.log.String(), part) {
			t.Errorf("the log lacks %q: %s", part, o.log.String())
		}
	}
}

func succeed(ctx context.Context, name string) error {
	return worker.Do(ctx, name, func(context.Context) error { return nil })
}

// needingARepeat are handlers that succeed only if a retry calls a handled step again.
var needingARepeat = map[string]func(context.Context, *outage) error{
	"a loop collects errors": func(ctx context.Context, o *outage) error {
		return errors.Join(o.flaky(ctx), succeed(ctx, "next"))
	},
	"a loop counts errors": func(ctx context.Context, o *outage) error {
		if errors.Join(o.flaky(ctx), succeed(ctx, "next")) != nil {
			return errors.New("1 of 2 has failed")
		}
		return nil
	},
	"a loop inside a step collects errors": func(ctx context.Context, o *outage) error {
		return worker.Do(ctx, "batch", func(ctx context.Context) error {
			return errors.Join(o.flaky(ctx), succeed(ctx, "next"))
		})
	},
	"an alert precedes the error": func(ctx context.Context, o *outage) error {
		err := o.flaky(ctx)
		if err != nil {
			_ = succeed(ctx, "alert")
		}
		return err
	},
	"a parallel branch goes on": func(ctx context.Context, o *outage) error {
		failed := make(chan error)
		go func() { failed <- o.flaky(ctx) }()
		err := succeed(ctx, "left/1")
		return errors.Join(err, <-failed, succeed(ctx, "left/2"))
	},
	"a poller snoozes": func(ctx context.Context, o *outage) error {
		if o.flaky(ctx) == nil {
			return nil
		}
		_ = worker.Checkpoint(ctx, "status", "waiting")
		return worker.Snooze(time.Second)
	},
}

func TestKeptFailure_HandlerNeedsARepeat_LogsTheCureAndIsFreedByIt(t *testing.T) {
	for name, handler := range needingARepeat {
		t.Run(name, func(t *testing.T) {
			o := newOutage(t)
			if err := o.attempt(t.Context(), 3, handler); err == nil || o.calls != 1 {
				t.Errorf("got %v after %d calls, want the kept failure", err, o.calls)
			}
			o.wantLog(t, "flaky", "Attempts", "StepOptions.RepeatFailure")
			o.options.RepeatFailure = true
			if err := o.attempt(t.Context(), 1, handler); err != nil || o.calls != 2 {
				t.Errorf("with RepeatFailure, got %v after %d calls", err, o.calls)
			}
		})
	}
}

func TestKeptFailure_StepHasACure_SucceedsWithoutAWarning(t *testing.T) {
	for cure, apply := range map[string]func(*outage){
		"tries":               func(o *outage) { o.options.Attempts = 2 },
		"the step's option":   func(o *outage) { o.options.RepeatFailure = true },
		"the worker's option": func(o *outage) { o.run.RepeatFailures = true },
	} {
		for name, handler := range needingARepeat {
			t.Run(cure+"/"+name, func(t *testing.T) {
				o := newOutage(t)
				apply(o)
				if err := o.attempt(t.Context(), 2, handler); err != nil || o.calls != 2 || o.log.Len() > 0 {
					t.Errorf("got %v after %d calls, and the log %s", err, o.calls, o.log.String())
				}
			})
		}
	}
}

func TestKeptFailure_AnyEnding_RepeatsNoStepBesideItsFallback(t *testing.T) {
	for name, end := range map[string]func(error) error{
		"snooze": func(error) error { return worker.Snooze(time.Second) },
		"retry":  func(error) error { return worker.Retry(errors.New("later"), 0) },
		"quote":  func(error) error { return errors.New("the mailer has had a timeout") },
		"wrap":   func(err error) error { return fmt.Errorf("pay: %w", err) },
	} {
		for _, isMarked := range []bool{false, true} {
			o := newOutage(t)
			o.run.RepeatFailures, o.options.Decision = isMarked, isMarked
			_ = o.attempt(t.Context(), 3, func(ctx context.Context, o *outage) error {
				return end(errors.Join(o.flaky(ctx), succeed(ctx, "second")))
			})
			if o.calls != 1 {
				t.Errorf("%s, marked as a decision %t: got %d calls", name, isMarked, o.calls)
			}
		}
	}
}

func TestKeptFailure_PollerContinuesAtACursor_LogsTheCure(t *testing.T) {
	poller := func(ctx context.Context, o *outage) error {
		round, err := worker.Saved[int](ctx, "round")
		if err != nil || o.flaky(ctx) == nil || round == 3 {
			return err
		}
		if err := worker.Checkpoint(ctx, "round", round+1); err != nil {
			return err
		}
		return worker.Sleep(ctx, fmt.Sprint("nap/", round), time.Minute)
	}
	o := newOutage(t)
	_ = o.attempt(t.Context(), 1, poller)
	o.wantLog(t, "flaky", "add the round to the step's name")
}

func TestStepWith_RepeatFailureAndDecision_IsInvalid(t *testing.T) {
	o := newOutage(t)
	o.options = worker.StepOptions{RepeatFailure: true, Decision: true}
	err := o.attempt(t.Context(), 1, func(ctx context.Context, o *outage) error { return o.flaky(ctx) })
	if err == nil || !strings.Contains(err.Error(), "contradict") || o.calls != 0 {
		t.Errorf("got %v after %d calls", err, o.calls)
	}
}
