package doctor

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/worker"
)

// distantStore takes 30 ms for a write.
type distantStore struct{ *memory.Store }

func (s distantStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	time.Sleep(30 * time.Millisecond)
	return s.Store.Write(ctx, changes)
}

// load is a backlog for a worker with one slot.
type load struct {
	tasks, prefetch int
	each            time.Duration
	limits          *pb.FunctionLimits
}

// examine examines a balancer with a distantStore under this load. Call it inside synctest.
func (l load) examine(t *testing.T) found {
	t.Helper()
	b := serve(t, bufconn.Listen(1<<20), api.Options{}, dispatch.Options{Store: distantStore{memory.New()}})
	conn, err := b.options(Options{}).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if l.limits != nil {
		req := &pb.SetFunctionLimitsRequest{Function: "f", Limits: l.limits}
		if _, err := pb.NewAdminServiceClient(conn).SetFunctionLimits(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	tasks := slices.Repeat([]*pb.EnqueueTask{{Function: "f"}}, l.tasks)
	if _, err := pb.NewTaskServiceClient(conn).Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: tasks}); err != nil {
		t.Fatal(err)
	}
	handlers := worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
		time.Sleep(l.each)
		return nil, nil
	}}
	var working sync.WaitGroup
	defer working.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	working.Go(func() { _ = worker.Run(ctx, conn, handlers, worker.Options{ID: "w", Slots: 1, Prefetch: l.prefetch}) })
	time.Sleep(205 * time.Millisecond) // between two events of the load
	if b.d.Info().Sessions != 1 {
		t.Fatal("the worker has not registered")
	}
	return b.examine(t, Options{Largest: -1})
}

func TestIdleSlots_ShortTasksAndBacklog_AdvisesPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := load{tasks: 200, each: 20 * time.Millisecond}.examine(t)
		r.want(t, "prefetch", Warn, "worker w wait for the store 60 % of the time", "a prefetch of about 3 ")
	})
}

func TestIdleSlots_PrefetchWouldNotHelp_IsQuiet(t *testing.T) {
	const short = 20 * time.Millisecond
	for name, l := range map[string]load{
		"the worker prefetches": {tasks: 200, each: short, prefetch: 1},
		"tasks are long":        {tasks: 200, each: 170 * time.Millisecond},
		"the backlog ends":      {tasks: 20, each: short},
		"a limit holds them":    {tasks: 200, each: short, limits: &pb.FunctionLimits{MaxRunning: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for _, f := range l.examine(t).Findings {
					if f.Check == "prefetch" {
						t.Errorf("got %+v", f)
					}
				}
			})
		})
	}
}

func TestPrefetchFinding_SlotsAlwaysIdle_AdvisesWhatAWorkerAccepts(t *testing.T) {
	for slots, want := range map[int]int{2: 32, task.MaxSlots - 5: 5} {
		f := prefetchFinding([]idleWorker{{"less", 4, 0.3}, {"most", slots, 1}})
		if f.Values["worker_id"] != "most" || f.Values["prefetch"] != want {
			t.Errorf("%d slots: got %v, want a prefetch of %d", slots, f.Values, want)
		}
	}
}
