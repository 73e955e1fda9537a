package worker_test

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"reparto/worker"
)

// importPages has its effects outside steps, so that only the cursor keeps them from being repeated.
func importPages(ctx context.Context, s *shop) error {
	page, err := worker.Saved[int](ctx, "page")
	for ; err == nil && page < 3; page++ {
		s.effect(fmt.Sprint(page))
		err = worker.Checkpoint(ctx, "page", page+1)
	}
	return err
}

func TestCheckpoint_BesideACaughtFailure_RepeatsNoPage(t *testing.T) {
	optional := func(ctx context.Context, s *shop, name string) error {
		_ = s.step(ctx, name, errDeclined)
		return nil
	}
	for name, c := range map[string]struct {
		handler func(context.Context, *shop) error
		effects string
	}{
		"before the import": {func(ctx context.Context, s *shop) error {
			return cmp.Or(optional(ctx, s, "mail"), importPages(ctx, s), nap(ctx))
		}, "mail 0 1 2"},
		"after the import": {func(ctx context.Context, s *shop) error {
			return cmp.Or(importPages(ctx, s), optional(ctx, s, "mail"), nap(ctx))
		}, "0 1 2 mail"},
		"before a retry": {func(ctx context.Context, s *shop) error {
			return cmp.Or(importPages(ctx, s), optional(ctx, s, "mail"), s.step(ctx, "index", errBusy))
		}, "0 1 2 mail index index"},
		"two with one sentinel": {func(ctx context.Context, s *shop) error {
			err := cmp.Or(importPages(ctx, s), optional(ctx, s, "mail"), s.step(ctx, "index", errDeclined))
			if err != nil {
				return worker.Retry(err, 0)
			}
			return nil
		}, "0 1 2 mail index index"},
		"a wait after each page": {func(ctx context.Context, s *shop) error {
			_ = optional(ctx, s, "mail")
			page, err := worker.Saved[int](ctx, "page")
			if err != nil || page == 3 {
				return err
			}
			s.effect(fmt.Sprint(page))
			return cmp.Or(worker.Checkpoint(ctx, "page", page+1), worker.Sleep(ctx, fmt.Sprint("nap/", page), time.Minute))
		}, "mail 0 1 2"},
	} {
		check := func(at *site, s *shop) {
			at.wantResult("ok")
			s.want(at, c.effects)
		}
		t.Run(name+"/one process", func(t *testing.T) { atShop(t, c.handler, check) })
		t.Run(name+"/two processes", func(t *testing.T) { atNewShop(t, c.handler, check) })
	}
}

func TestCheckpoint_CopyMisleadsAfterAnImport_TakesNoSecondBranch(t *testing.T) {
	atNewShop(t, func(ctx context.Context, s *shop) error {
		if err := importPages(ctx, s); err != nil {
			return err
		}
		if !equalsDeclined(s.step(ctx, "charge", errDeclined)) {
			return s.step(ctx, "ship")
		}
		return cmp.Or(s.step(ctx, "release"), nap(ctx))
	}, func(at *site, s *shop) {
		at.wantFailure("STEP_OUTCOME_CHANGED", "Options.Errors")
		s.want(at, "0 1 2 charge release")
	})
}

func TestCheckpoint_CopyLeadsARehearsalIntoAnImport_EndsItAtTheFirstPage(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		if !equalsDeclined(s.step(ctx, "charge", errDeclined)) {
			return importPages(ctx, s)
		}
		return cmp.Or(s.step(ctx, "release"), nap(ctx))
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "charge release 0")
	})
}
