package scheduler

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// counted counts the calls of a store that concern schedules.
type counted struct {
	dispatch.Store
	calls *atomic.Int64
}

func (s counted) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	s.calls.Add(1)
	return s.Store.ReadSettings(ctx, r)
}

func (s counted) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	s.calls.Add(1)
	return s.Store.GetMany(ctx, ids)
}

// team is balancers on one store. They are ranked in their order, from the one at top.
type team struct {
	nodes []*node
	top   atomic.Int64
	calls atomic.Int64
}

func startTeam(t *testing.T, balancers int) *team {
	m, store := &team{}, memory.New()
	for i := range balancers {
		own := store
		if i > 0 {
			own = store.Share()
		}
		m.nodes = append(m.nodes, start(t, dispatch.Options{Store: counted{own, &m.calls}}, Options{
			Delay: func(string) time.Duration { return 0 },
			Rank: func(string) func(string) int {
				return func(string) int { return (i - int(m.top.Load()) + balancers) % balancers }
			},
		}))
	}
	return m
}

// put puts a schedule at the last balancer, and announces it.
func (m *team) put(d schedule.Definition) {
	m.nodes[len(m.nodes)-1].put(d)
	for _, n := range m.nodes {
		n.Refresh()
	}
}

// pass lets time pass, and returns how many tasks each balancer has run since the last call.
func (m *team) pass(d time.Duration) (runs []int) {
	for _, n := range m.nodes {
		runs, d = append(runs, len(n.pass(d))), 0
	}
	return runs
}

func TestRun_SixteenBalancers_ReadAboutAsMuchAsTwo(t *testing.T) {
	calls := map[int]int64{}
	for _, balancers := range []int{2, 16} {
		synctest.Test(t, func(t *testing.T) {
			m := startTeam(t, balancers)
			for i := range 20 {
				m.put(schedule.Definition{ID: fmt.Sprint(i), Timing: schedule.Timing{Every: 7 * time.Second}})
			}
			m.pass(12 * time.Second)
			m.calls.Store(0)
			if runs := m.pass(63 * time.Second); runs[0] != 20*9 || slices.Max(runs[1:]) > 0 {
				t.Errorf("runs by balancer: %v", runs)
			}
			calls[balancers] = m.calls.Load()
		})
	}
	// A tick takes five to seven reads, as its steps happen to merge. One more at each balancer would
	// triple them.
	if t.Log(calls); calls[16] > calls[2]*3/2 {
		t.Errorf("reads by the number of balancers: %v", calls)
	}
}

func TestRun_FirstBalancersStop_OthersTakeEachTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startTeam(t, 4)
		m.put(schedule.Definition{Timing: schedule.Timing{Every: 5 * time.Second}, CatchUp: schedule.CatchUpNone})
		want := func(runs ...int) {
			t.Helper()
			if got := m.pass(10 * time.Second); !slices.Equal(got, runs) {
				t.Errorf("runs by balancer: %v, want %v", got, runs)
			}
		}
		m.pass(2 * time.Second)
		want(2, 0, 0, 0)
		m.nodes[0].stop() // unnoticed
		want(0, 2, 0, 0)
		m.nodes[1].stop()
		m.top.Store(2)
		want(0, 0, 2, 0)
	})
}

func TestRun_RankingsLeaveAScheduleToNone_ItsNextListingRunsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, dispatch.Options{}, Options{
			Delay: func(string) time.Duration { return 0 },
			Rank:  func(string) func(string) int { return func(string) int { return 9 } },
		})
		n.put(schedule.Definition{})
		if ran := n.pass(time.Minute + DefaultGrace + loadPause + 2*time.Second); len(ran) != 1 {
			t.Errorf("%v have run", ran)
		}
	})
}
