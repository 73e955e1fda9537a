package worker_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"reparto/worker"
)

// findThen keeps the result of == beyond the next step, and uses it in decide and again after the wait.
func findThen(ctx context.Context, s *shop, sentinel error, decide func(missing bool) error) error {
	missing := s.step(ctx, "find", sentinel, sentinel) == sentinel //nolint:errorlint // a copy can't satisfy this
	if err := s.step(ctx, "log"); err != nil {
		return err
	}
	if err := decide(missing); err != nil {
		return err
	}
	if err := nap(ctx); err != nil {
		return err
	}
	return s.step(ctx, fmt.Sprint("missing=", missing))
}

func TestStep_CopyChangesALaterCall_RunsAgain(t *testing.T) {
	for name, c := range map[string]struct {
		decide  func(ctx context.Context, s *shop, missing bool) error
		effects string
	}{
		"skips a step": {func(ctx context.Context, s *shop, missing bool) error {
			if missing {
				return s.step(ctx, "create")
			}
			return nil
		}, "find log create find missing=true"},
		"adds a step": {func(ctx context.Context, s *shop, missing bool) error {
			if missing {
				return nil
			}
			return s.step(ctx, "update")
		}, "find log find missing=true"},
		"ends": {func(_ context.Context, _ *shop, missing bool) error {
			if missing {
				return nil
			}
			return errors.New("it exists")
		}, "find log find missing=true"},
		"another wait": {func(ctx context.Context, _ *shop, missing bool) error {
			if missing {
				return nil
			}
			return worker.Sleep(ctx, "long", time.Second)
		}, "find log find missing=true"},
		"another payload": {func(ctx context.Context, _ *shop, missing bool) error {
			return errorOf(worker.Start(ctx, "tell", echoes([]string{fmt.Sprint(missing)})[0]))
		}, "find log find missing=true"},
	} {
		handler := repeating(func(ctx context.Context, s *shop) error {
			return findThen(ctx, s, errDeclined, func(missing bool) error { return c.decide(ctx, s, missing) })
		})
		check := func(at *site, s *shop) {
			at.wantResult("ok")
			s.want(at, c.effects)
			s.wantWarnings(at, "errors.Is or errors.As", 1)
		}
		t.Run(name, func(t *testing.T) { atNewShop(t, handler, check) })
		t.Run(name+" in a branch", func(t *testing.T) {
			atNewShop(t, func(ctx context.Context, s *shop) error {
				return together(ctx, func(context.Context) error { return handler(ctx, s) },
					func(ctx context.Context) error { return save(ctx, "beside", 1) })
			}, check)
		})
	}
}

func TestStep_PayloadAfterAFailureHasTheTime_KeepsTheFailure(t *testing.T) {
	for name, c := range map[string]struct {
		failed  func(error) bool
		effects string
	}{
		"errors.Is": {isDeclined, "charge clock clock clock"},
		"any error": {func(err error) bool { return err != nil }, "charge clock clock clock clock"},
	} {
		t.Run(name, func(t *testing.T) {
			atNewShop(t, func(ctx context.Context, s *shop) error {
				if !c.failed(s.step(ctx, "charge", errDeclined)) {
					return errors.New("the failure is lost")
				}
				_, err := worker.Start(ctx, "tell", echoes([]string{fmt.Sprint(s.effect("clock"))})[0])
				return errors.Join(err, nap(ctx))
			}, func(at *site, s *shop) {
				at.wantResult("ok")
				s.want(at, c.effects)
			})
		})
	}
}

func TestStep_StandardSentinel_ComesBackAsItself(t *testing.T) {
	atNewShop(t, func(ctx context.Context, s *shop) error {
		return findThen(ctx, s, sql.ErrNoRows, func(bool) error { return nil })
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "find log missing=true")
		s.wantWarnings(at, "WARN", 0)
	})
}
