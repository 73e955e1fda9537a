package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestJournal_SequentialHandler_SendsOnlyItsCalls(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		nested := func(ctx context.Context) (int, error) { return 1, s.step(ctx, "inner") }
		if err := errors.Join(errorOf(worker.Step(ctx, "outer", nested)), nap(ctx)); err != nil {
			return err
		}
		children, err := worker.StartAll(ctx, "part", []worker.ChildTask{{Function: "echo"}, {Function: "echo"}})
		if err != nil {
			return err
		}
		return errors.Join(errorOf(worker.WaitAll(ctx, children...)), s.step(ctx, "last", errBusy))
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		if len(s.saves) != 6 || s.records != 0 {
			at.Errorf("got %d records and the saves %v", s.records, s.saves)
		}
	})
}

func TestJournal_OfAnotherSDK_IsIgnoredWithOneWarning(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{edit: func(f *pb.WorkResponse) {
			for _, task := range f.GetAssignTasks() {
				task.Journal = append([][]byte{[]byte("P\x01[]")}, task.GetJournal()...)
			}
		}}
		s.open(at, func(ctx context.Context) error { return saga(ctx, s, isDeclined, errDeclined) })
		at.begin("")
		at.wantResult("ok")
		s.want(at, "charge release")
		s.wantWarnings(at, "another SDK", 1)
	})
}

func TestJournal_Full_WarnsOnceAndContinues(t *testing.T) {
	long := slices.Repeat([]error{errors.New(strings.Repeat("x", 2000))}, 3)
	atShop(t, func(ctx context.Context, s *shop) error {
		for i := range 800 {
			_ = s.step(ctx, fmt.Sprint(i), long...)
		}
		return nap(ctx)
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.wantWarnings(at, "journal is full", 1)
		if again := len(s.effects) - 800; again == 0 || again > 200 {
			at.Errorf("%d steps ran again", again)
		}
	})
}

func TestJournal_DeployRemovesOverlappingCalls_DelaysOnePass(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		step := func(name string) func(context.Context) error {
			return func(ctx context.Context) error { return s.slowStep(ctx, name, time.Millisecond) }
		}
		naps := func(ctx context.Context) (err error) {
			for i := 0; i < 5 && err == nil; i++ {
				err = worker.Sleep(ctx, fmt.Sprint(i), 10*time.Second)
			}
			return err
		}
		before := s.open(at, func(ctx context.Context) error {
			return errors.Join(together(ctx, step("a"), step("b")), naps(ctx))
		})
		began := time.Now()
		at.begin("")
		time.Sleep(time.Second)
		before.stop()
		s.open(at, naps)
		at.wantResult("ok")
		if took := time.Since(began).Truncate(time.Second); took != 51*time.Second {
			at.Errorf("the run took %v", took)
		}
	})
}

func TestJournal_ManyOverlappingCalls_FitInProportion(t *testing.T) {
	calls := testkit.Scale(500, 9999)
	atShop(t, func(ctx context.Context, _ *shop) error {
		var g errgroup.Group
		g.SetLimit(4)
		for i := range calls {
			g.Go(func() error { return save(ctx, fmt.Sprint("an-item-with-a-rather-long-name/", i), i) })
		}
		return errors.Join(g.Wait(), nap(ctx))
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		size := 0
		for _, save := range s.saves {
			if record := save.GetJournal(); len(record) > 0 {
				size += len(record) + 8
			}
		}
		if size == 0 || size*10_000/calls > 768<<10 {
			at.Errorf("%d calls have a journal of %d bytes", calls, size)
		}
	})
}
