package sim

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// A runner runs a task of the function f, which takes so long, and waits for its outcome.
type runner func(ctx context.Context, id string, takes time.Duration) (client.Outcome, error)

func (m *member) runSubmitted(ctx context.Context, id string, takes time.Duration) (client.Outcome, error) {
	return m.Submit(ctx, client.Task{ID: id, Function: "f", Payload: []byte(takes.String()), Timeout: 5 * time.Minute})
}

func (m *member) runDurable(ctx context.Context, id string, takes time.Duration) (client.Outcome, error) {
	return m.Run(ctx, client.DurableTask{ID: id, Function: "f", Payload: []byte(takes.String()), TTL: 5 * time.Minute})
}

// fill starts n tasks, half of them durable, and returns when all run. finish waits until all have
// succeeded, and returns how many needed a second attempt. None may need a third.
func (s *scene) fill(at *member, n int) (finish func() (again int64)) {
	s.Helper()
	var calls sync.WaitGroup
	var again atomic.Int64
	s.Cleanup(calls.Wait)
	for i := range n {
		id, run := fmt.Sprint("t", i), []runner{at.runSubmitted, at.runDurable}[i%2]
		calls.Go(func() {
			out, err := run(s.Context(), id, 10*time.Second)
			if err != nil || out.Attempt > 2 || s.runsOf(id) != out.Attempt {
				s.Errorf("task %s has ended with %+v, %v after %d runs", id, out, err, s.runsOf(id))
			}
			again.Add(int64(out.Attempt - 1))
		})
		s.awaitRuns(1, id)
	}
	return func() int64 { calls.Wait(); return again.Load() }
}

// steadily runs one task after the other in each of these ways. Each task must succeed in its only run.
func (s *scene) steadily(ways ...runner) (done *atomic.Int64) {
	done = new(atomic.Int64)
	for way, run := range ways {
		testkit.Background(s, func(context.Context) error {
			for n, ctx := 0, s.Context(); !s.Failed(); n++ {
				id := fmt.Sprint("t", way, "-", n)
				if _, err := run(ctx, id, 300*time.Millisecond); ctx.Err() != nil {
					break
				} else if err != nil || s.runsOf(id) != 1 {
					s.Errorf("task %s has ended with %v after %d runs", id, err, s.runsOf(id))
				}
				done.Add(1)
			}
			return nil
		})
	}
	return done
}

func (s *scene) workers(at *member, prefix string, n int) (all []*life) {
	s.Helper()
	for i := range n {
		all = append(all, s.worker(at, fmt.Sprint(prefix, i), "f"))
	}
	return all
}

// The tasks of the killed workers run once more on the others, whose own tasks continue.
func TestWorkers_TwelveKilledAtOnce_NothingFails(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Dispatch.Balance.MaxLost, s.options.Dispatch.Balance.MaxLostDurable = 2, 2
		b := s.balancerOn(nil, 0)
		doomed := s.workers(b, "doomed", 12)
		s.workers(b, "heir", 3)
		finish := s.fill(b, 30)
		for _, w := range doomed {
			w.kill()
		}
		if again := finish(); again != 24 {
			s.Errorf("%d tasks ran again, want the 24 of the killed workers", again)
		}
	})
}

// The workers reconnect, and continue their tasks.
func TestProxy_KilledWith30Workers_NothingRunsTwice(t *testing.T) {
	play(t, func(s *scene) {
		b := s.balancerOn(nil, 0)
		all := s.workers(b, "w", 30)
		finish := s.fill(b, 60)
		for _, w := range all {
			w.host.Break()
		}
		if again := finish(); again != 0 {
			s.Errorf("%d tasks ran again", again)
		}
	})
}

// The workers restart one after another, and then the balancer.
func TestRollingRestart_SteadyLoad_NoErrorsAndNothingRunsTwice(t *testing.T) {
	play(t, func(s *scene) {
		b := s.balancer(0)
		all := s.workers(b, "w", 3)
		done := s.steadily(b.runSubmitted, b.runSubmitted, b.runSubmitted, b.runDurable, b.runDurable)
		goOn := func() {
			want := done.Load() + 12
			testkit.Eventually(s, "clients go on", func() bool { return done.Load() >= want })
		}
		for i, w := range all {
			goOn()
			w.stop()
			s.worker(b, fmt.Sprint("next", i), "f")
		}
		goOn()
		b.stop()
		s.check(b.exit())
		s.balancer(0)
		time.Sleep(30 * time.Second) // beyond the claim window
		goOn()
	})
}
