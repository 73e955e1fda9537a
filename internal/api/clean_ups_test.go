package api_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

// booking is a workflow that waits for its child "ticket". If the workflow is cancelled, its clean-up (compensating
// task) "undo" runs. "undo" calls a child of its own, "release", which starts a minute later.
type booking struct {
	*ownedRun
	down     atomic.Bool
	released atomic.Int32
}

func startBooking(t *testing.T, owner string) *booking {
	b := &booking{}
	b.ownedRun = startRun(t, owner, b.handle)
	time.Sleep(5 * time.Second)
	return b
}

func (b *booking) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	switch string(t.Payload) {
	case "undo":
		return worker.Call(ctx, "release", worker.ChildTask{Function: "ask", Payload: []byte("release"), Delay: time.Minute})
	case "release":
		if b.down.Load() {
			return nil, errors.New("down")
		}
		b.released.Add(1)
		return nil, nil
	}
	if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "ask", Payload: []byte("undo")}); err != nil {
		return nil, err
	}
	return worker.Call(ctx, "ticket", worker.ChildTask{Function: "internal", Delay: time.Hour})
}

// idOf returns the ID of the child task with this name, at any depth of the workflow.
func (r *ownedRun) idOf(name string) string {
	r.t.Helper()
	list, err := r.tasks.ListTasks(r.as("staff"), &pb.ListTasksRequest{})
	at := slices.IndexFunc(list.GetTasks(), func(t *pb.Task) bool { return t.GetChildName() == name })
	if at < 0 {
		r.t.Fatalf("there is no child %s: %v", name, err)
	}
	return list.GetTasks()[at].GetTaskId()
}

func (b *booking) cancel() {
	b.text(b.tasks.CancelTask(b.as("staff"), &pb.CancelTaskRequest{TaskId: "run"}))
	time.Sleep(5 * time.Second)
}

func (b *booking) wantReleased(want int32) {
	b.t.Helper()
	time.Sleep(2 * time.Minute)
	if got := b.released.Load(); got != want {
		b.t.Errorf("the seat was released %d times, want %d", got, want)
	}
}

func TestCancelTasks_FilterNamesNoFunction_CleanUpsRun(t *testing.T) {
	for _, filter := range []*pb.TaskFilter{
		{IdPrefix: "run"}, {Owner: "shop"}, {State: pb.TaskState_TASK_STATE_SCHEDULED},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startBooking(t, "shop")
			// Cancel in bulk twice. The first request must skip the workflow's compensating task. The second must also
			// skip the child "release", which the compensating task has started by then.
			for _, want := range []struct{ matched, cleanUps int64 }{{2, 1}, {0, 2}} {
				for _, dry := range []bool{true, false} {
					resp, err := b.tasks.CancelTasks(b.as("staff"), &pb.CancelTasksRequest{Filter: filter, DryRun: dry})
					if resp.GetMatched() != want.matched || resp.GetCleanUps() != want.cleanUps {
						t.Errorf("%v, dry run %t: got %v, %v", filter, dry, resp, err)
					}
				}
				time.Sleep(5 * time.Second)
			}
			b.wantReleased(1)
		})
	}
}

func TestCancelTasks_FilterNamesTheFunction_OnlyAnEndUserIsRefused(t *testing.T) {
	for caller, refused := range map[string]int64{"staff": 0, "shop": 0, trustedUser: 0, "alice": 2} {
		synctest.Test(t, func(t *testing.T) {
			b := startBooking(t, caller)
			b.cancel()
			resp, err := b.tasks.CancelTasks(b.as(caller), &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "ask"}})
			if resp.GetRefused() != refused || resp.GetMatched() != 2-refused {
				t.Errorf("%s got %v, %v", caller, resp, err)
			}
			b.wantReleased(int32(refused / 2))
		})
	}
}

func TestRescheduleTasks_WithTimeToLive_SparesCleanUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBooking(t, "shop")
		b.cancel()
		for changed, ttl := range []*durationpb.Duration{durationpb.New(time.Second), nil} {
			resp, err := b.tasks.RescheduleTasks(b.as("staff"), &pb.RescheduleTasksRequest{
				Filter: &pb.TaskFilter{IdPrefix: "run"}, Delay: durationpb.New(0), TimeToLive: ttl,
			})
			if err != nil || resp.GetChanged() != int64(changed) {
				t.Errorf("with the time to live %v: got %v, %v", ttl, resp, err)
			}
		}
		b.wantReleased(1)
	})
}

func TestDeleteTasks_CleanUpIsOwed_StaysUntilItHasSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBooking(t, "shop")
		deleteAll := func(changed, needed, cleanUps int64) {
			t.Helper()
			resp, err := b.tasks.DeleteTasks(b.as("staff"), &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{IdPrefix: "run"}})
			got := []int64{resp.GetChanged(), resp.GetNeeded(), resp.GetCleanUps()}
			if !slices.Equal(got, []int64{changed, needed, cleanUps}) {
				t.Errorf("got %v, %v", resp, err)
			}
		}
		b.down.Store(true)
		b.cancel()
		// Only the child "ticket" is deleted. The workflow must stay while its compensating task is unfinished.
		deleteAll(1, 1, 0)
		b.wantReleased(0)
		// Now the workflow is deleted. Its failed compensating task and that task's child must stay, for a retry.
		deleteAll(1, 0, 2)
		b.down.Store(false)
		b.text(b.repair("staff", b.idOf("undo")))
		b.wantReleased(1)
		deleteAll(2, 0, 0)
	})
}

func TestEndUser_ChangesPartOfRun_NeedsTheRightThatTheRefusalNames(t *testing.T) {
	for _, c := range []struct{ call, child string }{
		{"cancel", "ticket"}, {"delete", "ticket"},
		{"cancel", "undo"}, {"signal", "undo"}, {"cancel", "release"}, {"reschedule", "release"},
		{"retry", "undo"}, {"delete", "undo"},
	} {
		for _, user := range []string{"alice", trustedUser} {
			synctest.Test(t, func(t *testing.T) {
				b := startBooking(t, user)
				b.down.Store(true)
				b.cancel()
				if c.call == "retry" || c.call == "delete" {
					b.wantReleased(0)
				}
				err := newRandomUser(b.ownedRun, user, 0, nil).send(c.call, &pb.Task{TaskId: b.idOf(c.child)})
				isRefused := status.Code(err) == codes.PermissionDenied && strings.Contains(err.Error(), "change_children: true")
				if user == "alice" && !isRefused || user == trustedUser && err != nil {
					t.Errorf("%s, %v: got %v", user, c, err)
				}
			})
		}
	}
}

func TestEndUser_DeletesRun_WaitsForItsCleanUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBooking(t, "alice")
		b.cancel()
		run := &pb.DeleteTaskRequest{TaskId: "run"}
		if _, err := b.tasks.DeleteTask(b.as("alice"), run); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("got %v", err)
		}
		b.wantReleased(1)
		b.text(b.tasks.DeleteTask(b.as("alice"), run))
	})
}

func TestCancelTasks_FilterNamesOnlyTheChildOfACleanUp_LeavesThatChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "shop", func(ctx context.Context, t worker.Task) ([]byte, error) {
			if t.Function == "internal" {
				return worker.Call(ctx, "pay", worker.ChildTask{Function: "f", Delay: time.Hour})
			}
			return nil, errors.Join(worker.OnAbort(ctx, "refund", worker.ChildTask{Function: "internal"}), errBank)
		})
		time.Sleep(time.Minute)
		resp, err := r.tasks.CancelTasks(r.as("staff"), &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "f"}})
		if resp.GetMatched() != 0 || resp.GetCleanUps() != 1 {
			t.Errorf("got %v, %v", resp, err)
		}
	})
}

func TestEndUser_RunHasSucceeded_DeletesItWithItsUnneededCleanUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t, "alice", func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return nil, worker.OnAbort(ctx, "refund", worker.ChildTask{Function: "internal"})
		})
		r.settled()
		resp, err := r.tasks.DeleteTasks(r.as("alice"), &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{IdPrefix: "run"}})
		if resp.GetChanged() != 2 {
			t.Errorf("got %v, %v", resp, err)
		}
	})
}
