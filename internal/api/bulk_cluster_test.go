package api_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// memberStore is one balancer's access to a shared store. Its heartbeats always succeed, so its tasks are not adopted.
type memberStore struct {
	*memory.Store
	failing atomic.Value // the name of the method that fails
}

var errMemberStore = errors.New("no connection to the database")

func (s *memberStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if s.failing.Load() == "Write" {
		return nil, errMemberStore
	}
	return s.Store.Write(ctx, changes)
}

func (s *memberStore) Receive(ctx context.Context) (task.Inbox, error) {
	inbox, err := s.Store.Receive(ctx)
	if s.failing.Load() == "Receive" {
		return task.Inbox{}, errMemberStore
	}
	return inbox, err
}

// serveMember starts a balancer of a cluster, which holds tasks with these IDs. They are due in an hour.
func serveMember(t *testing.T, store *memberStore, ids []string) *house {
	c, err := cluster.New(store, cluster.Options{})
	if err != nil {
		t.Fatal(err)
	}
	join := func(d *dispatch.Dispatcher) api.Backend { return c.Join(d) }
	h := serveInside(t, dispatch.Options{Store: store, Peers: c}, api.Options{Cluster: c}, join)
	testkit.Background(t, c.Run)
	time.Sleep(3 * time.Second) // until the other balancers have seen its heartbeat
	for _, id := range ids {
		h.graph(&pb.EnqueueTask{TaskId: id, Function: "f", Delay: durationpb.New(time.Hour)})
	}
	return h
}

// bulkChange is a bulk call for all tasks of the function "f".
type bulkChange struct {
	call    func(*house) error
	isDone  func(*task.Record) bool // gets nil for a deleted task
	ofEnded bool                    // it changes finished tasks, which no peer holds
}

var (
	allOfF      = &pb.TaskFilter{Function: "f"}
	bulkChanges = map[string]bulkChange{
		"cancel": {
			call: func(h *house) error {
				_, err := h.tasks.CancelTasks(h.t.Context(), &pb.CancelTasksRequest{Filter: allOfF})
				return err
			},
			isDone: func(r *task.Record) bool { return r.State == task.Cancelled },
		},
		"reschedule": {
			call: func(h *house) error {
				later := &pb.RescheduleTasksRequest{Filter: allOfF, Delay: durationpb.New(2 * time.Hour)}
				_, err := h.tasks.RescheduleTasks(h.t.Context(), later)
				return err
			},
			isDone: func(r *task.Record) bool { return time.Until(r.Due) > time.Hour },
		},
		"retry": {
			call: func(h *house) error {
				_, err := h.tasks.RetryTasks(h.t.Context(), &pb.RetryTasksRequest{Filter: allOfF})
				return err
			},
			isDone: func(r *task.Record) bool { return !r.State.Terminal() }, ofEnded: true,
		},
		"delete": {
			call: func(h *house) error {
				_, err := h.tasks.DeleteTasks(h.t.Context(), &pb.DeleteTasksRequest{Filter: allOfF})
				return err
			},
			isDone: func(r *task.Record) bool { return r == nil }, ofEnded: true,
		},
	}
)

func TestBulkCalls_StoreOfOneBalancerFails_FailUntilItRecovers(t *testing.T) {
	for name, change := range bulkChanges {
		for _, c := range []struct {
			balancer int // the first one gets the call
			method   string
		}{{0, "Write"}, {1, "Write"}, {2, "Write"}, {1, "Receive"}, {2, "Receive"}} {
			if change.ofEnded && c.balancer > 0 {
				continue
			}
			t.Run(fmt.Sprintf("%s/%s of balancer %d", name, c.method, c.balancer), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { change.checkOutage(t, c.balancer, c.method) })
			})
		}
	}
}

func (c bulkChange) checkOutage(t *testing.T, balancer int, method string) {
	shared, ids := memory.New(), numbered("t", 9)
	stores := []*memberStore{{Store: shared}, {Store: shared.Share()}, {Store: shared.Share()}}
	h := serveMember(t, stores[0], ids[:3])
	serveMember(t, stores[1], ids[3:6])
	serveMember(t, stores[2], ids[6:])
	if c.ofEnded {
		if err := bulkChanges["cancel"].call(h); err != nil {
			t.Fatal(err)
		}
	}

	stores[balancer].failing.Store(method)
	for i := range 3 { // only the first call finds a balancer that has not noticed the failure yet
		if err := c.call(h); status.Code(err) != codes.Unavailable {
			t.Errorf("call %d: got %v, want UNAVAILABLE", i+1, err)
		}
	}

	stores[balancer].failing.Store("")
	time.Sleep(15 * time.Second)
	if err := c.call(h); err != nil {
		t.Fatalf("after the recovery: %v", err)
	}
	for _, id := range ids {
		r, err := shared.Get(t.Context(), id)
		if !c.isDone(r) {
			t.Errorf("%s is unchanged: %+v, %v", id, r, err)
		}
	}
}
