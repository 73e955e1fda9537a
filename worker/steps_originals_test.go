package worker_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"reparto/worker"
)

// decidesLate compares the error of its charge only after a wait, where no rehearsal can see that.
func decidesLate(ctx context.Context, s *shop) error {
	charged := s.step(ctx, "charge", errDeclined)
	if err := cmp.Or(s.step(ctx, "audit"), nap(ctx)); err != nil || equalsDeclined(charged) {
		return err
	}
	return s.step(ctx, "ship")
}

func TestStep_SentinelInTheSameProcess_ComesBackAsItself(t *testing.T) {
	atShop(t, decidesLate, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "charge audit")
	})
}

func TestStep_DeclaredSentinelInAnotherProcess_ComesBackAsItself(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		run := func(ctx context.Context) error { return decidesLate(ctx, s) }
		first := s.open(at, run)
		at.begin("")
		first.stop()
		s.sentinels = []error{errDown, errDeclined}
		s.open(at, run)
		at.wantResult("ok")
		s.want(at, "charge audit")
	})
}

func TestStep_TwoSentinelsLookAlike_EachStepGetsItsOwn(t *testing.T) {
	errInCache, errInTable := errors.New("not found"), errors.New("not found")
	atShop(t, func(ctx context.Context, s *shop) error {
		cached, stored := s.step(ctx, "cache", errInCache), s.step(ctx, "table", errInTable)
		if !errors.Is(cached, errInCache) || !errors.Is(stored, errInTable) {
			return errors.New("they are mixed up")
		}
		return nap(ctx)
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "cache table")
	})
}

func TestStep_OneOfTwoCopiesMisleads_OnlyThatStepRunsAgain(t *testing.T) {
	atNewShop(t, repeating(func(ctx context.Context, s *shop) error {
		if s.step(ctx, "pay", errDown) != nil {
			_ = s.step(ctx, "invoice")
		}
		return saga(ctx, s, equalsDeclined, errDeclined, errDeclined)
	}), func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "pay invoice charge release charge")
	})
}

func TestStep_CopyOfADecisionMisleads_FailsWithoutCallingIt(t *testing.T) {
	atNewShop(t, func(ctx context.Context, s *shop) error {
		_, err := worker.Step(ctx, "charge", func(context.Context) (int, error) {
			return s.effect("charge"), errDeclined
		})
		if !equalsDeclined(err) {
			return s.step(ctx, "ship")
		}
		return cmp.Or(s.step(ctx, "release"), nap(ctx))
	}, func(at *site, s *shop) {
		at.wantFailure("STEP_OUTCOME_CHANGED", "Options.Errors")
		s.want(at, "charge release")
	})
}

// killedInRelease returns a shop whose worker was killed after its charge had failed with err.
func killedInRelease(at *site, err error) *shop {
	s := &shop{}
	first := s.open(at, func(ctx context.Context) error {
		_ = s.step(ctx, "charge", err)
		return errorOf(worker.Step(ctx, "release", func(ctx context.Context) (int, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		}))
	})
	at.begin("")
	first.Kill()
	return s
}

func TestStep_NextCallChangesAfterAKill_NeverCallsItAgain(t *testing.T) {
	for name, c := range map[string]struct {
		err    error
		failed func(error) bool
		asks   bool
	}{
		"tested":       {errDeclined, isDeclined, false},
		"wrapped":      {fmt.Errorf("bank: %w", errDeclined), func(err error) bool { return err != nil }, false},
		"may be by ==": {errDeclined, func(err error) bool { return err != nil }, true},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				s := killedInRelease(at, c.err)
				s.open(at, func(ctx context.Context) error {
					return s.step(ctx, fmt.Sprint("failed=", c.failed(s.step(ctx, "charge"))))
				})
				if c.asks {
					at.wantFailure("STEP_OUTCOME_CHANGED", "if a deploy")
					s.want(at, "charge")
					at.retry()
				}
				at.wantResult("ok")
				s.want(at, "charge failed=true")
			})
		})
	}
}

func TestStep_PanicInAGoroutine_DoesNotCrashAnotherWorker(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		first := s.open(at, func(ctx context.Context) error {
			_ = together(ctx, func(ctx context.Context) error {
				defer func() { _ = recover() }() // this stands for the time until the process ends
				return errorOf(worker.Step(ctx, "reserve", func(context.Context) (int, error) { panic("a bug") }))
			})
			return s.slowStep(ctx, "ship", time.Hour)
		})
		at.begin("")
		time.Sleep(time.Second)
		first.Kill()
		s.open(at, func(ctx context.Context) error {
			if err := together(ctx, func(ctx context.Context) error { return s.step(ctx, "reserve") }); err != nil {
				return err
			}
			return s.step(ctx, "ship")
		})
		at.wantResult("ok")
		s.want(at, "reserve ship")
	})
}
