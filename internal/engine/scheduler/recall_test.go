package scheduler

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// startMember starts a balancer of a cluster, without a worker. It steps the schedules while top is
// its number.
func startMember(t *testing.T, store *memory.Store, number int32, top *atomic.Int32) *node {
	c := must(cluster.New(store, cluster.Options{}))
	n := &node{t: t, d: must(dispatch.Open(dispatch.Options{Store: store, Peers: c, Heartbeat: 24 * time.Hour}))}
	serves := func(function string) bool { return len(n.d.Workers(function, "", 1)) > 0 }
	n.Scheduler = New(c.Join(n.d), makeTask, Options{
		Serves: serves,
		Delay:  func(string) time.Duration { return 0 },
		Rank:   func(string) func(string) int { return func(string) int { return int(number ^ top.Load()) } },
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	running.Go(func() { n.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
		n.d.Close()
	})
	return n
}

// stranded returns two balancers without workers. The first holds the task of the first tick of a
// schedule that ticks each minute, and the second steps it.
func stranded(t *testing.T, overlap schedule.Overlap) (a, b *node) {
	store, top := memory.New(), &atomic.Int32{}
	a, b = startMember(t, store, 0, top), startMember(t, store.Share(), 1, top)
	a.put(schedule.Definition{Overlap: overlap})
	b.Refresh()
	a.pass(70 * time.Second)
	top.Store(1)
	return a, b
}

func (n *node) connect() {
	go n.work(must(n.d.Attach(dispatch.Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 8})))
}

const firstTick = "s@2000-01-01T00:01:00Z"

func TestRun_TaskAtABalancerWithoutAWorker_IsRepeatedWhereThereIsOne(t *testing.T) {
	for _, overlap := range []schedule.Overlap{schedule.Skip, schedule.QueueOne} {
		synctest.Test(t, func(t *testing.T) {
			a, b := stranded(t, overlap)
			b.connect()
			want := []string{"s@2000-01-01T00:01:00.000Z", "s@2000-01-01T00:02:00Z"}
			if ran := b.pass(10 * time.Second); !slices.Equal(ran, want[:1]) {
				t.Errorf("before the next tick, %v ran", ran)
			}
			if ran := b.pass(time.Minute); !slices.Equal(ran, want[1:]) {
				t.Errorf("then %v ran", ran)
			}
			if a.connect(); len(a.pass(time.Second)) > 0 {
				t.Error("the first task ran too")
			}
			if old := b.get().History[0]; old.State != task.Cancelled || old.Message == "" {
				t.Errorf("the first run is %+v", old)
			}
		})
	}
}

func TestRun_TaskMayYetRunAtItsBalancer_IsLeftThere(t *testing.T) {
	for name, change := range map[string]func(a, b *node){
		"no balancer has a worker": func(_, _ *node) {},
		"the worker connects to both": func(a, b *node) {
			b.connect()
			b.pass(recallDelay)
			a.connect()
		},
		"its workers are busy": func(a, b *node) {
			batch := []dispatch.Enqueuing{{Task: task.Task{Function: "f", Priority: task.Urgent, MaxAttempts: 1, Deadline: time.Now().Add(time.Hour), Durable: &task.Durable{}}}}
			a.d.Enqueue(a.t.Context(), batch)
			must(a.d.Attach(dispatch.Registration{WorkerID: "slow", Functions: []string{"f"}, Slots: 1}))
			b.connect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := stranded(t, schedule.Skip)
				change(a, b)
				if ran := b.pass(30 * time.Second); len(ran) > 0 || must(a.d.Task(t.Context(), firstTick)).State == task.Cancelled {
					t.Errorf("the task was cancelled, or %v ran", ran)
				}
			})
		})
	}
}
