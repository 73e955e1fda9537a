package sim

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/wire/forward"
	"reparto/worker"
)

func TestScene_WorkerPauses_KeepsItsTaskAndGetsOthersOnlyAfterwards(t *testing.T) {
	play(t, func(s *scene) {
		s.linked = true
		one, two := s.balancer(1), s.balancer(2)
		l, server := s.newLife(), new(forward.Readiness)
		l.ctx = forward.WithReadiness(l.ctx, server)
		s.workerIn(l, one, "pausing", worker.Handlers{"f": s.sleeper("pausing")})
		long := s.enqueue(one, 1, "f", time.Minute)
		s.awaitRuns(1, long...)
		calls := 0
		wantWorker := func(want string) {
			s.Helper()
			time.Sleep(5 * time.Second)
			for _, run := range []runner{one.runSubmitted, two.runSubmitted, one.runDurable, two.runDurable} {
				calls++
				if out, err := run(s.Context(), fmt.Sprint("t", calls), time.Millisecond); err != nil || string(out.Result) != want {
					s.Fatalf("call %d has ended with %q, %v; want it at %s", calls, out.Result, err, want)
				}
			}
		}
		server.SetPaused(true)
		other := s.worker(two, "other", "f")
		wantWorker("other")
		other.stop()
		time.Sleep(time.Second)
		waiting := s.enqueue(two, 1, "f", time.Millisecond)
		if time.Sleep(10 * time.Second); s.runsOf(waiting[0]) > 0 {
			s.Fatal("a task has begun during the pause")
		}
		server.SetPaused(false)
		wantWorker("pausing")
		s.wantOnce(one, append(long, waiting...)...)
	})
}
