package worker_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
)

// wantWritten checks the values of all checkpoints that the worker has sent.
func (s *shop) wantWritten(t *site, want string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var values []string
	for _, save := range s.saves {
		for _, step := range save.GetSteps() {
			if step.GetReplace() {
				values = append(values, string(step.GetValue()))
			}
		}
	}
	if got := strings.Join(values, " "); got != want {
		t.Errorf("got the writes %q, want %q", got, want)
	}
}

func TestCheckpoint_LoopWithWaits_WritesEachValueOnce(t *testing.T) {
	sleep := func(ctx context.Context, i int) error { return worker.Sleep(ctx, fmt.Sprint("nap/", i), time.Minute) }
	for name, c := range map[string]struct {
		resumes bool
		wait    func(context.Context, int) error
	}{
		"status": {false, sleep},
		"cursor": {true, sleep},
		"children": {false, func(ctx context.Context, i int) error {
			return errorOf(worker.Call(ctx, fmt.Sprint("child/", i), worker.ChildTask{Function: "echo"}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			atShop(t, func(ctx context.Context, _ *shop) (err error) {
				i := 0
				if c.resumes {
					i, err = worker.Saved[int](ctx, "done")
				}
				for ; err == nil && i < 4; i++ {
					err = cmp.Or(c.wait(ctx, i), worker.Checkpoint(ctx, "done", i+1))
				}
				return err
			}, func(at *site, s *shop) {
				at.wantResult("ok")
				s.wantWritten(at, "1 2 3 4")
				s.wantWarnings(at, "WARN", 0)
			})
		})
	}
}

func TestCheckpoint_LongWorkAfterAReplay_IsWrittenMeanwhile(t *testing.T) {
	atShop(t, func(ctx context.Context, _ *shop) error {
		if err := cmp.Or(nap(ctx), worker.Checkpoint(ctx, "status", 1)); err != nil {
			return err
		}
		if held, err := worker.Saved[int](ctx, "status"); held != 1 {
			return fmt.Errorf("read %d: %w", held, err)
		}
		time.Sleep(time.Minute)
		return nil
	}, func(at *site, s *shop) {
		time.Sleep(15 * time.Second)
		s.wantWritten(at, "1")
		at.wantResult("ok")
	})
}

func TestCheckpoint_HeldValueIsRefused_FailsTheAttempt(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		return cmp.Or(nap(ctx), worker.Checkpoint(ctx, "large", make([]byte, 1<<20)), s.step(ctx, "next"))
	}, func(at *site, s *shop) {
		at.wantFailure("NOTES_TOO_LARGE", "large")
		s.want(at, "")
	})
}

func TestCheckpoint_TotalOfSignals_IsWarnedOf(t *testing.T) {
	atShop(t, func(ctx context.Context, _ *shop) error {
		total, err := worker.Saved[int](ctx, "total")
		for i := 0; err == nil && i < 2; i++ {
			amount, failed := worker.ReceiveJSON[int](ctx, fmt.Sprint("deposit/", i), "deposit")
			total += amount
			err = cmp.Or(failed, worker.Checkpoint(ctx, "total", total))
		}
		return err
	}, func(at *site, s *shop) {
		for range 2 {
			time.Sleep(time.Minute)
			at.ok(errorOf(at.Send(at.Context(), "run", client.Signal{Name: "deposit", Value: []byte("10")})))
		}
		at.wantResult("ok")
		s.wantWarnings(at, "name=total", 1)
	})
}

func TestCheckpoint_PollerCountsItsRounds_SkipsNone(t *testing.T) {
	atShop(t, repeating(func(ctx context.Context, s *shop) error {
		round, err := worker.Saved[int](ctx, "round")
		for ; err == nil && s.step(ctx, "poll", errDeclined, errDeclined, errDeclined) != nil; round++ {
			err = cmp.Or(worker.Checkpoint(ctx, "round", round+1), worker.Sleep(ctx, fmt.Sprint("nap/", round), time.Minute))
		}
		return err
	}), func(at *site, s *shop) {
		at.wantResult("ok")
		s.wantWritten(at, "1 2 3")
	})
}
