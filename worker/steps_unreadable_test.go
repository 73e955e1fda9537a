package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
)

// payAndNap is the first version of a handler. It saves strings in a step and in a checkpoint, and sleeps. Later
// versions try to read those values as time.Time, and fail.
func payAndNap(ctx context.Context) error {
	return errors.Join(save(ctx, "pay", "secret"), worker.Checkpoint(ctx, "cursor", "secret"), nap(ctx))
}

func misread(ctx context.Context) error { return save(ctx, "pay", time.Time{}) }

// serve starts a worker that writes its log to s, at the default log level.
func (s *shop) serve(at *site, h worker.Handlers) siteWorker {
	log := slog.New(slog.NewTextHandler(s, nil))
	return at.work(h, worker.Options{Log: log, LogErrorText: true})
}

// fallbacks are the things that a handler may try after it has caught the error for an unreadable saved value.
var fallbacks = map[string]func(context.Context, *shop) error{
	"returns":      func(context.Context, *shop) error { return nil },
	"gives up":     func(context.Context, *shop) error { return worker.Fatal(errDeclined) },
	"snoozes":      func(context.Context, *shop) error { return worker.Snooze(time.Hour) },
	"panics":       func(context.Context, *shop) error { panic("no receipt") },
	"step":         func(ctx context.Context, s *shop) error { return s.step(ctx, "second bank") },
	"checkpoint":   func(ctx context.Context, _ *shop) error { return worker.Checkpoint(ctx, "other", 1) },
	"sleep":        func(ctx context.Context, _ *shop) error { return worker.Sleep(ctx, "other", time.Hour) },
	"begins again": func(ctx context.Context, _ *shop) error { return worker.BeginAgain(ctx, nil) },
	"child": func(ctx context.Context, _ *shop) error {
		return errorOf(worker.Start(ctx, "other", worker.ChildTask{Function: "echo"}))
	},
	"skips bad signals": func(ctx context.Context, _ *shop) error {
		for turn := 0; ; turn++ {
			_, err := worker.ReceiveJSON[int](ctx, fmt.Sprint(turn), "message")
			if !errors.Is(err, worker.ErrInvalidValue) {
				return err
			}
		}
	},
}

func TestStep_UnreadableValue_LeavesTheRunForARollback(t *testing.T) {
	reads := map[string]func(context.Context) error{
		"step":       misread,
		"checkpoint": func(ctx context.Context) error { return errorOf(worker.Saved[time.Time](ctx, "cursor")) },
		"swallowed in a step": func(ctx context.Context) error {
			return errorOf(worker.Step(ctx, "outer", func(ctx context.Context) (bool, error) {
				return misread(ctx) == nil, nil
			}))
		},
	}
	for kind, read := range reads {
		for name, fallBack := range fallbacks {
			t.Run(kind+"/"+name, func(t *testing.T) {
				atSite(t, func(at *site) {
					s := &shop{}
					w := s.deployDuringNap(at, runs(func(ctx context.Context) error {
						_ = read(ctx)
						return fallBack(ctx, s)
					}).With(worker.RetryByDefault))
					w.stop()
					info, err := at.Get(at.Context(), "run", client.WithSteps())
					if err != nil || info.State != client.Scheduled || info.FailedAttempts != 1 || len(info.Steps) != 3 {
						at.Fatalf("got %+v, %v", info, err)
					}
					s.serve(at, runs(payAndNap))
					at.wantResult("ok")
					s.want(at, "")
					s.wantWarnings(at, rollbackAdvice, 1)
					s.wantWarnings(at, "task_id=run function=run name=", 1)
					s.wantWarnings(at, "secret", 0)
				})
			})
		}
	}
}

// deployDuringNap simulates a deploy: it starts the workflow payAndNap, and switches to the given handlers while the
// workflow sleeps. It returns after the new handlers have made one attempt.
func (s *shop) deployDuringNap(at *site, deployed worker.Handlers) siteWorker {
	w := s.serve(at, runs(payAndNap))
	task := client.DurableTask{Function: "run", ID: "run", Backoff: client.Backoff{Initial: time.Minute}}
	at.ok(errorOf(at.Enqueue(at.Context(), task)))
	time.Sleep(time.Second)
	w.stop()
	w = s.serve(at, deployed)
	time.Sleep(30 * time.Second)
	return w
}

func TestStep_UnreadableValue_FollowsTheRetryPolicy(t *testing.T) {
	swallows := runs(func(ctx context.Context) error {
		_ = misread(ctx)
		return nil
	})
	for name, c := range map[string]struct {
		handlers worker.Handlers
		failures int
	}{
		"none":          {swallows, 1},
		"every error":   {swallows.With(worker.RetryPolicy{}.Wrap), 3},
		"this error":    {swallows.With(worker.RetryPolicy{On: []error{worker.ErrInvalidValue}}.Wrap), 3},
		"another error": {swallows.With(worker.RetryPolicy{On: []error{errDeclined}}.Wrap), 3},
		"by hand":       {runs(func(ctx context.Context) error { return worker.Retry(misread(ctx), 0) }), 3},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				new(shop).deployDuringNap(at, c.handlers)
				if attempt := at.wantFailure("STEP_VALUE_INVALID", `"pay"`); attempt != 1+c.failures {
					at.Errorf("it has failed %d times, want %d", attempt-1, c.failures)
				}
			})
		})
	}
}

func TestStep_RunsBesideAnUnreadableValue_IsSaved(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		s.deployDuringNap(at, runs(func(ctx context.Context) error {
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() error { return s.slowStep(ctx, "ship", 5*time.Second) })
			group.Go(func() error { return errorOf(worker.Receive(ctx, "stop", "stop")) })
			group.Go(func() error {
				time.Sleep(100 * time.Millisecond)
				return misread(ctx)
			})
			return group.Wait()
		}).With(worker.RetryByDefault))
		at.wantFailure("STEP_VALUE_INVALID", `"pay"`)
		s.want(at, "ship")
	})
}
