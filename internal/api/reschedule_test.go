package api_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/balance"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func inAnHour(id, function string) *pb.EnqueueTask {
	return &pb.EnqueueTask{TaskId: id, Function: function, Delay: durationpb.New(time.Hour)}
}

func (h *house) rescheduleAll(req *pb.RescheduleTasksRequest, want *pb.RescheduleTasksResponse) {
	h.t.Helper()
	got, err := h.tasks.RescheduleTasks(h.ctx, req)
	want.CountedAt = got.GetCountedAt()
	if err != nil || !proto.Equal(got, want) {
		h.t.Fatalf("%v gives %v, %v; want %v", req, got, err, want)
	}
}

func TestRescheduleTask_Delayed_GetsItsNewTimeOrARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const month = 30 * 24 * time.Hour
		h := serveGraphs(t)
		h.ctx = t.Context() // without a deadline
		h.joiner("f").Work(describe)
		bounded := inAnHour("a", "f")
		bounded.TimeToLive = durationpb.New(month / 2)
		h.graph(bounded, step("b", "f", "a"), step("done", "f"))
		h.succeeds("done", "done")
		far, hour := timestamppb.New(time.Now().Add(month)), durationpb.New(time.Hour)
		for want, req := range map[refused]*pb.RescheduleTaskRequest{
			{code: codes.FailedPrecondition, reason: "TASK_EXPIRES_FIRST"}: {TaskId: "a", RunAt: far},
			{code: codes.FailedPrecondition, reason: "TASK_WAITING"}:       {TaskId: "b"},
			{code: codes.FailedPrecondition, reason: "TASK_NOT_SCHEDULED"}: {TaskId: "done"},
			{code: codes.NotFound, reason: "TASK_NOT_FOUND"}:               {TaskId: "none"},
			{codes.InvalidArgument, "DELAY", "delay", false}:               {TaskId: "a", RunAt: far, Delay: hour},
			{codes.InvalidArgument, "TIME_TO_LIVE", "time_to_live", false}: {TaskId: "a", TimeToLive: durationpb.New(-1)},
		} {
			_, err := h.tasks.RescheduleTask(h.ctx, req)
			wants(t, err, want)
		}

		resp, err := h.tasks.RescheduleTask(h.ctx, &pb.RescheduleTaskRequest{TaskId: "a", RunAt: far, TimeToLive: hour})
		moved := resp.GetTask()
		if err != nil || !proto.Equal(moved.GetRunAt(), far) || moved.GetExpireTime().AsTime().Sub(far.AsTime()) != time.Hour {
			t.Fatalf("%v, %v", moved, err)
		}
		time.Sleep(2 * time.Hour)
		if got := h.node("a").GetState(); got != pb.TaskState_TASK_STATE_SCHEDULED {
			t.Fatalf("after its old time, the task is %v", got)
		}
		if _, err := h.tasks.RescheduleTask(h.ctx, &pb.RescheduleTaskRequest{TaskId: "a"}); err != nil {
			t.Fatal(err)
		}
		h.succeeds("b", "b(a)")
	})
}

func TestRescheduleTasks_RetriesOnly_LeavesDelayedTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveGraphs(t)
		h.joiner("f").Work(func(a *pb.AssignTask) *pb.TaskResult {
			result := describe(a)
			if a.GetAttempt() == 1 {
				result.Result, result.Failure = nil, &pb.Failure{Reason: "BROKEN", Retry: true, RetryAfterMs: 3_600_000}
			}
			return result
		})
		h.graph(step("failed", "f"), inAnHour("reminder", "f"), step("next", "f", "reminder"))
		time.Sleep(time.Second)
		filter := &pb.TaskFilter{Function: "f"}
		h.rescheduleAll(
			&pb.RescheduleTasksRequest{Filter: filter, DryRun: true}, &pb.RescheduleTasksResponse{Matched: 2, Refused: 1})
		h.rescheduleAll(
			&pb.RescheduleTasksRequest{Filter: filter, RetriesOnly: true}, &pb.RescheduleTasksResponse{Matched: 1, Changed: 1})
		h.succeeds("failed", "failed")
		if got := h.node("reminder"); got.GetAttempt() != 0 {
			t.Errorf("the delayed task is %v", got)
		}
	})
}

func TestRescheduleTasks_StrictOrder_MovesOnlyTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serveLimited(t, memory.New(), &pb.FunctionLimits{KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT})
		h.graph(inAnHour("a", "f"), step("b", "f"), inAnHour("c", "f"))
		h.rescheduleAll(
			&pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "f"}},
			&pb.RescheduleTasksResponse{Matched: 1, Changed: 1, Refused: 2})
	})
}

func TestRescheduleTasks_MoreThanFitInMemory_AllRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tasks = 600
		small := balance.Options{Window: 16, MaxWarmTasks: 128, MaxDurableTasks: 10 * tasks}
		h := serve(t, dispatch.Options{Store: memory.New(), Balance: small}, api.Options{})
		for n := range tasks {
			h.graph(inAnHour(fmt.Sprint("t", n), "f"))
		}
		h.rescheduleAll(
			&pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "f"}},
			&pb.RescheduleTasksResponse{Matched: tasks, Changed: tasks})
		h.joiner("f").Work(describe)
		time.Sleep(10 * time.Second)
		for n := range tasks {
			if got := h.node(fmt.Sprint("t", n)); got.GetState() != pb.TaskState_TASK_STATE_SUCCEEDED {
				t.Fatal(got)
			}
		}
	})
}

func TestRescheduleTask_TaskOfAnother_KeepsItsTime(t *testing.T) {
	d, token := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	anonymous := h.ctx
	as := func(subject string) *house { h.ctx = token(anonymous, subject); return h }
	as("user1").graph(inAnHour("a", "ask"))
	req := &pb.RescheduleTaskRequest{TaskId: "a"}
	_, err := h.tasks.RescheduleTask(as("user2").ctx, req)
	wants(t, err, refused{code: codes.NotFound, reason: "TASK_NOT_FOUND"})
	h.rescheduleAll(&pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "ask"}}, &pb.RescheduleTasksResponse{})
	if got := as("user1").node("a").GetState(); got != pb.TaskState_TASK_STATE_SCHEDULED {
		t.Fatalf("the task is %v", got)
	}
	if resp, err := h.tasks.RescheduleTask(h.ctx, req); resp.GetTask().GetState() != pb.TaskState_TASK_STATE_QUEUED {
		t.Errorf("its owner gets %v, %v", resp, err)
	}
}

func TestRescheduleTasks_BeyondTheDefaultTimeToLive_ExtendsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		h := serveGraphs(t)
		h.graph(inAnHour("a", "f"))
		h.rescheduleAll(&pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "f"}, Delay: durationpb.New(30 * day)},
			&pb.RescheduleTasksResponse{Matched: 1, Changed: 1})
		if left := time.Until(h.node("a").GetExpireTime().AsTime()); left.Round(time.Minute) != 37*day {
			t.Errorf("it expires in %v", left)
		}
	})
}
