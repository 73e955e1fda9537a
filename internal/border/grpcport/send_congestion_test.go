package grpcport

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/relaytest"
	"reparto/worker"
)

// slowPool has a worker on a slow link, which has the first turn, and one on a fast link.
type slowPool struct {
	*client
	log   *testkit.Output
	calls uint64
}

func newSlowPool(t *testing.T) *slowPool {
	log := &testkit.Output{}
	h := serve(t, dispatch.Options{Log: log.Logger(slog.LevelWarn)}, api.Options{})
	empty := func(*pb.AssignTask) *pb.TaskResult { return &pb.TaskResult{} }
	h.overSlowLink().worker("far", 512, "f", "only-far").Work(empty)
	h.worker("near", 512, "f").Work(empty)
	return &slowPool{client: h.client(), log: log}
}

func (p *slowPool) start(function string, bytes int) uint64 {
	p.calls++
	p.submit(streamTask(p.calls, function, strings.Repeat("x", bytes)))
	return p.calls
}

// workersOf starts n small calls at once, and counts them by worker.
func (p *slowPool) workersOf(n int) map[string]int {
	var calls []uint64
	for range n {
		calls = append(calls, p.start("f", 1))
	}
	counts := map[string]int{}
	for _, call := range calls {
		counts[p.outcome(call).WorkerId]++
	}
	return counts
}

func TestCongestion_TasksAreUnsentForASecond_OtherWorkersGetTheTurnsUntilTheyHaveLeft(t *testing.T) {
	for name, sizes := range map[string][]int{
		"one task inside gRPC": {photoBytes},
		"large tasks":          {slowRate, slowRate, slowRate, slowRate},
		"small tasks":          slices.Repeat([]int{slowRate / 100}, 400),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newSlowPool(t)
				time.Sleep(time.Second / 3) // between two checks
				for _, bytes := range sizes {
					p.start("only-far", bytes)
				}
				time.Sleep(1200 * time.Millisecond)
				if got := p.workersOf(6); got["near"] != 6 {
					t.Errorf("beside a congested worker, the calls went to %v", got)
				}
				if got := p.outcome(p.start("only-far", 1)); got.WorkerId != "far" {
					t.Errorf("a call that no other worker can take has ended as %v", got)
				}
				time.Sleep(time.Second)
				if got := p.workersOf(6); got["far"] != 3 {
					t.Errorf("after the congestion, the calls went to %v", got)
				}
				if n := strings.Count(p.log.String(), `no other is free" worker_id=far`); n != 1 {
					t.Errorf("%d warnings in:\n%s", n, p.log)
				}
			})
		})
	}
}

func TestCongestion_EachTaskLeavesWithinASecond_TurnsStayExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSlowPool(t)
		var calls []uint64
		for range 40 { // the slow link is nearly always busy
			calls = append(calls, p.start("f", slowRate*8/10))
			time.Sleep(410 * time.Millisecond)
		}
		for i, call := range calls {
			if got, want := p.outcome(call).WorkerId, []string{"far", "near"}[i%2]; got != want {
				t.Errorf("call %d went to %s, want %s", i, got, want)
			}
		}
		if p.log.String() != "" {
			t.Errorf("the log has:\n%s", p.log)
		}
	})
}

func TestCongestion_RelayedCallFillsTheLink_IsNoUnsentTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testkit.Output{}
		h := serve(t, dispatch.Options{Log: log.Logger(slog.LevelWarn)}, api.Options{})
		far := h.overSlowLink()
		stop := testkit.Background(t, func(ctx context.Context) error {
			return worker.Run(ctx, far.conn, relaytest.Handlers(nil), worker.Options{Log: slog.New(slog.DiscardHandler)})
		})
		time.Sleep(time.Second)
		began := time.Now()
		const size = 5 * slowRate
		if got, err := relaytest.Invoke(h.ctx, h.conn, relaytest.Echo, make([]byte, size)); len(got) != size {
			t.Errorf("got %d bytes: %v", len(got), err)
		}
		if took := time.Since(began); took < 4*time.Second || log.String() != "" {
			t.Errorf("after %v, the log has:\n%s", took, log)
		}
		_ = stop()
	})
}
