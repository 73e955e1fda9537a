package api_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
)

func (h *house) cancelEach(ids ...string) {
	h.t.Helper()
	for _, id := range ids {
		h.mustInvoke(&pb.CancelTaskRequest{TaskId: id})
	}
}

// counted returns the filter that confirms a dry run for the function "f", which must have matched so many tasks.
func counted[Response interface {
	GetMatched() int64
	GetCountedAt() *timestamppb.Timestamp
}](t *testing.T, matched int64) func(Response, error) *pb.TaskFilter {
	return func(dry Response, err error) *pb.TaskFilter {
		t.Helper()
		if err != nil || dry.GetMatched() != matched || dry.GetCountedAt() == nil {
			t.Fatalf("the dry run gives %v, %v; want %d tasks", dry, err, matched)
		}
		return &pb.TaskFilter{Function: "f", CountedAt: dry.GetCountedAt()}
	}
}

func (h *house) wantIn(state pb.TaskState, want string) {
	h.t.Helper()
	if got := h.listed(&pb.ListTasksRequest{State: state}); got != strings.ReplaceAll(want, " ", "") {
		h.t.Errorf("%v are %q, want %q", state, got, want)
	}
}

func TestCancelTasks_CountedAt_LeavesTasksThatWereRetriedOrEnqueuedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.graph(inAnHour("counted", "f"), step("retried", "f"), step("first", "g"), step("retried-waits", "f", "first"))
		h.cancelEach("retried", "retried-waits")
		filter := counted[*pb.CancelTasksResponse](t, 1)(
			h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: allOfF, DryRun: true}))
		h.mustInvoke(&pb.RetryTaskRequest{TaskId: "retried"})
		h.mustInvoke(&pb.RetryTaskRequest{TaskId: "retried-waits"})
		h.mustInvoke(&pb.RescheduleTaskRequest{TaskId: "counted"}) // it changes its state, and still belongs to them
		h.graph(step("new", "f"))
		h.mustInvoke(&pb.CancelTasksRequest{Filter: filter})
		h.wantIn(pb.TaskState_TASK_STATE_CANCELLED, "counted")

		onlyTime := &pb.CancelTasksRequest{Filter: &pb.TaskFilter{CountedAt: filter.GetCountedAt()}}
		wants(t, h.invoke(onlyTime), refused{code: codes.InvalidArgument, reason: "FILTER", field: "filter"})
	})
}

func TestCancelTasks_CountedAtWithAState_LeavesATaskWhoseTurnHasComeSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.mustInvoke(&pb.SetFunctionLimitsRequest{Function: "f", Limits: strictOrder})
		ofKey := func(t *pb.EnqueueTask) { t.Key = "k" }
		h.graph(with(step("first", "f"), ofKey), with(step("second", "f"), ofKey))
		queued := &pb.TaskFilter{Function: "f", State: pb.TaskState_TASK_STATE_QUEUED}
		queued.CountedAt = counted[*pb.CancelTasksResponse](t, 1)(
			h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: queued, DryRun: true})).GetCountedAt()
		h.cancelEach("first")
		time.Sleep(time.Second)
		h.mustInvoke(&pb.CancelTasksRequest{Filter: queued})
		h.wantIn(pb.TaskState_TASK_STATE_QUEUED, "second")
	})
}

func TestRescheduleTasks_CountedAt_LeavesATaskThatWasRetriedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.graph(inAnHour("counted", "f"), step("first", "g"), with(inAnHour("retried", "f"), func(t *pb.EnqueueTask) {
			t.After = &pb.After{TaskIds: []string{"first"}, Always: true}
		}))
		h.cancelEach("retried")
		filter := counted[*pb.RescheduleTasksResponse](t, 1)(
			h.tasks.RescheduleTasks(h.ctx, &pb.RescheduleTasksRequest{Filter: allOfF, DryRun: true}))
		h.mustInvoke(&pb.RetryTaskRequest{TaskId: "retried"})
		h.cancelEach("first")
		time.Sleep(time.Second)
		h.rescheduleAll(&pb.RescheduleTasksRequest{Filter: filter, Delay: durationpb.New(2 * time.Hour)},
			&pb.RescheduleTasksResponse{Matched: 1, Changed: 1})
	})
}

func TestRetryTasks_CountedAt_LeavesTasksAndDependentsThatHaveEndedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.graph(step("counted", "f"), step("again", "f"), step("dependency", "g"), step("needs", "f", "dependency"))
		h.cancelEach("counted", "again", "needs")
		request := &pb.RetryTasksRequest{Filter: allOfF, DryRun: true, IncludeDependents: true}
		filter := counted[*pb.RetryTasksResponse](t, 3)(h.tasks.RetryTasks(h.ctx, request))
		h.mustInvoke(&pb.RetryTaskRequest{TaskId: "again"})
		h.cancelEach("again", "dependency")
		h.graph(step("late-dependent", "g", "counted"))
		h.ends("late-dependent", pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
		h.mustInvoke(&pb.RetryTasksRequest{Filter: filter, IncludeDependents: true})
		h.wantIn(pb.TaskState_TASK_STATE_CANCELLED, "needs late-dependent dependency again")
	})
}

func TestDeleteTasks_CountedAt_LeavesATaskWhoseDependentHasEndedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.graph(step("counted", "f"), step("source", "f"), with(step("dependent", "g", "source"), always))
		h.cancelEach("counted", "source")
		time.Sleep(time.Second)
		filter := counted[*pb.DeleteTasksResponse](t, 2)(
			h.tasks.DeleteTasks(h.ctx, &pb.DeleteTasksRequest{Filter: allOfF, DryRun: true}))
		h.cancelEach("dependent")
		h.mustInvoke(&pb.DeleteTasksRequest{Filter: filter})
		h.wantIn(pb.TaskState_TASK_STATE_CANCELLED, "source dependent")
	})
}

func TestDeleteTasks_CountedAt_LeavesARunWhoseCleanUpHasEndedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBooking(t, "shop")
		b.down.Store(true)
		b.cancel()
		filter := &pb.TaskFilter{IdPrefix: "run"}
		dry, err := b.tasks.DeleteTasks(b.as("staff"), &pb.DeleteTasksRequest{Filter: filter, DryRun: true})
		if err != nil || dry.GetNeeded() != 1 {
			t.Fatalf("the dry run gives %v, %v; want the run left out", dry, err)
		}
		b.wantReleased(0)

		filter.CountedAt = dry.GetCountedAt()
		done, err := b.tasks.DeleteTasks(b.as("staff"), &pb.DeleteTasksRequest{Filter: filter})

		if want := dry.GetMatched(); err != nil || done.GetChanged() != want {
			t.Errorf("got %v, %v; want %d deleted", done, err, want)
		}
	})
}
