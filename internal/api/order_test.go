package api_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

var strictOrder = &pb.FunctionLimits{KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT}

func (h *house) limit(function string, l *pb.FunctionLimits) error {
	_, err := h.admin.SetFunctionLimits(h.ctx, &pb.SetFunctionLimitsRequest{Function: function, Limits: l})
	return err
}

func serveLimited(t *testing.T, store dispatch.Store, l *pb.FunctionLimits) *house {
	t.Helper()
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	if err := h.limit("f", l); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestEnqueue_StrictOrder_RefusesTheTasksAfterARefusedOneOfTheirKey(t *testing.T) {
	h := serveLimited(t, memory.New(), strictOrder)
	resp, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{
		{Function: "f", Key: "a", TaskId: "taken"}, {Function: "f", Key: "a", TaskId: "bad", Priority: 99}, {Function: "f", Key: "a", TaskId: "later"},
		{Function: "f", Key: "b", TaskId: "taken"}, {Function: "f", Key: "b"},
		{Function: "f", Key: "c"}, {Function: "g", Key: "a", Priority: 99}, {Function: "g", Key: "a"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var reasons []string
	for i, r := range resp.Results {
		if reasons = append(reasons, r.Error.GetReason()); r.Ordered != (i < 6) {
			t.Errorf("task %d is ordered: %v", i, r.Ordered)
		}
	}
	if want := []string{"", "PRIORITY", "EARLIER_TASK_REFUSED", "TASK_ID_CONFLICT", "EARLIER_TASK_REFUSED", "", "PRIORITY", ""}; !slices.Equal(reasons, want) {
		t.Errorf("%q, want %q", reasons, want)
	}
	_, err = h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: "later"})
	if r := resp.Results[2]; err == nil || r.TaskId != "later" || !strings.Contains(r.Error.GetMessage(), "task bad ") {
		t.Errorf("%v; reading it: %v", r, err)
	}
}

func TestExplainTask_TaskInALine_NamesTheFirst(t *testing.T) {
	h := serveLimited(t, memory.New(), strictOrder)
	enqueue := func(key string, ids ...string) {
		for _, id := range ids {
			if _, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", Key: key, TaskId: id}}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	enqueue("k", "A", "B", "C")
	x, err := h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: "C"})
	if err != nil || x.BehindTaskId != "A" || x.Position != 2 || x.RunAt != nil ||
		!strings.HasPrefix(x.Explanation, "It waits for task A of the same key, which is queued. 2 tasks of the key are before it. ") {
		t.Errorf("%v, %v", x, err)
	}
	if keys, err := h.admin.ListKeys(h.ctx, &pb.ListKeysRequest{Function: "f"}); err != nil || keys.Keys[0].Behind != 2 {
		t.Errorf("%v, %v", keys, err)
	}
	if err := h.limit("f", &pb.FunctionLimits{KeyDebounce: durationpb.New(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	enqueue("k", "D")
	if x, err = h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: "D"}); err != nil || !strings.Contains(x.Explanation, "a newer task of its key replaces it") {
		t.Errorf("%v, %v", x, err)
	}
}

func TestRetryTasks_FunctionWithAnOrder_IsLeftOutAndCounted(t *testing.T) {
	h := serveLimited(t, failedTasks(t, 5), strictOrder)
	resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{State: pb.TaskState_TASK_STATE_FAILED}})
	if err != nil || resp.Matched != 1 || resp.Changed != 1 || resp.Ordered != 4 {
		t.Errorf("%v, %v", resp, err)
	}
}
