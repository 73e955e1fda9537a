package worker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"reparto/worker"
)

func TestStep_DeployChangesTheBranchOfAnyError_KeepsTheFailure(t *testing.T) {
	// order makes these steps if its charge fails, and then sleeps.
	order := func(s *shop, undo ...string) func(context.Context) error {
		return func(ctx context.Context) error {
			failed := s.step(ctx, "charge", errDeclined)
			if failed == nil {
				return s.step(ctx, "ship")
			}
			for _, name := range undo {
				if name == "give up" {
					return fmt.Errorf("no order: %w", failed)
				}
				if err := s.step(ctx, name); err != nil {
					return err
				}
			}
			return nap(ctx)
		}
	}
	for name, c := range map[string]struct {
		undo    []string
		effects string
		fails   bool
	}{
		"adds a call":       {undo: []string{"audit", "release"}, effects: "charge release audit"},
		"removes it":        {effects: "charge release"},
		"replaces it":       {undo: []string{"restock"}, effects: "charge release restock"},
		"returns the error": {undo: []string{"give up"}, effects: "charge release", fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				s := &shop{}
				before := s.open(at, order(s, "release"))
				at.begin("")
				time.Sleep(time.Second)
				before.stop()
				s.open(at, order(s, c.undo...))
				if c.fails {
					at.wantFailure("HANDLER_ERROR", "no order")
					s.wantWarnings(at, "kept failure", 1)
				} else {
					at.wantResult("ok")
					s.wantWarnings(at, "WARN", 0)
				}
				s.want(at, c.effects)
			})
		})
	}
}

func TestStep_CaughtFailure_CostsNoAttempt(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) (err error) {
		_ = s.step(ctx, "optional", errDeclined)
		for i := 0; i < 3 && err == nil; i++ {
			err = errors.Join(s.step(ctx, fmt.Sprint(i)), worker.Sleep(ctx, fmt.Sprint("nap/", i), time.Second))
		}
		return err
	}, func(at *site, s *shop) {
		if o := at.wantResult("ok"); o.Attempt != 4 {
			at.Errorf("the task ended in attempt %d, want 4", o.Attempt)
		}
		s.want(at, "optional 0 1 2")
	})
}
