package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/apitest"
)

// failedTasks returns a store with n tasks that have failed: for g with reason RARE if their
// number is a multiple of 1,000, else for f with reason X.
func failedTasks(t *testing.T, n int) *memory.Store {
	t.Helper()
	s := memory.New()
	changes := make([]task.Change, n)
	for i := range changes {
		r := storetest.Full(fmt.Sprintf("t-%05d", i), task.Failed)
		r.Function, r.ForgetAt = "f", r.ForgetAt.AddDate(100, 0, 0)
		if i%1000 == 0 {
			r.Function, r.Outcome.Failure = "g", &task.Failure{Reason: "RARE", Message: r.ID}
			r.Finished = r.Finished.Add(1)
		}
		changes[i] = storetest.New(r)
	}
	storetest.Write(t, s, changes...)
	return s
}

func TestRetryTasks_OverTenThousand_ContinueInTheNextCall(t *testing.T) {
	h := serve(t, dispatch.Options{Store: failedTasks(t, 10_500)}, api.Options{})
	retry := func(dry bool, want int64) {
		t.Helper()
		req := &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Reason: "X"}, DryRun: dry}
		var matched int64
		for more := true; more; more = req.PageToken != "" { // on a busy machine, a call may end below the limit
			resp, err := h.tasks.RetryTasks(h.ctx, req)
			if err != nil {
				t.Fatal(err)
			}
			changed := resp.Matched
			if dry {
				changed = 0
			}
			if resp.Matched > 10_000 || resp.Changed != changed {
				t.Errorf("dry run %v: got %v; want at most 10,000 matched, and %d changed", dry, resp, changed)
			}
			matched, req.PageToken = matched+resp.Matched, resp.NextPageToken
		}
		if matched != want {
			t.Errorf("dry run %v: %d tasks matched, want %d", dry, matched, want)
		}
	}
	retry(true, 10_489)
	retry(false, 10_489)
	retry(true, 0)
	if queued := h.d.Info().Queued; queued != 10_489 {
		t.Errorf("%d tasks are queued", queued)
	}
	resp, err := h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: &pb.TaskFilter{IdPrefix: "t-0012"}})
	if err != nil || resp.Matched != 10 || resp.Changed != 10 || resp.NextPageToken != "" {
		t.Errorf("got %v, %v; want 10 cancelled", resp, err)
	}
}

func TestListFailureReasons_ManyTasks_AreGrouped(t *testing.T) {
	h := serve(t, dispatch.Options{Store: failedTasks(t, 2500)}, api.Options{})
	resp, err := h.tasks.ListFailureReasons(h.ctx, &pb.ListFailureReasonsRequest{})
	if err != nil || len(resp.Reasons) != 2 || resp.NextPageToken != "" {
		t.Fatalf("got %v, %v", resp, err)
	}
	x, rare := resp.Reasons[0], resp.Reasons[1]
	if x.Function != "f" || x.Reason != "X" || x.Tasks != 2497 || x.LastMessage != "why" {
		t.Errorf("the first group is %v", x)
	}
	if rare.Function != "g" || rare.Reason != "RARE" || rare.Tasks != 3 || rare.LastTaskId != "t-02000" || rare.LastMessage != "t-02000" {
		t.Errorf("the second group is %v", rare)
	}
	resp, err = h.tasks.ListFailureReasons(h.ctx, &pb.ListFailureReasonsRequest{Filter: &pb.TaskFilter{Function: "g"}})
	if err != nil || len(resp.Reasons) != 1 {
		t.Errorf("for g: %v, %v", resp, err)
	}
}

func invalidField(name string) refused {
	return refused{code: codes.InvalidArgument, field: name, reason: strings.ToUpper(name)}
}

func TestTaskFilter_Invalid_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	for _, c := range []struct {
		field string
		f     *pb.TaskFilter
	}{
		{"state", &pb.TaskFilter{State: 8}},
		{"function", &pb.TaskFilter{Function: "a b"}},
		{"worker_id", &pb.TaskFilter{WorkerId: "a b"}},
		{"filter", &pb.TaskFilter{IdPrefix: "a/b"}},
		{"filter", &pb.TaskFilter{ErrorMessage: strings.Repeat("x", task.MaxFailureMessage+1)}},
		{"filter", &pb.TaskFilter{EnqueuedFrom: &timestamppb.Timestamp{Nanos: -1}}},
		{"filter", &pb.TaskFilter{EnqueuedBefore: &timestamppb.Timestamp{Nanos: -1}}},
		{"filter", &pb.TaskFilter{ChangedBefore: &timestamppb.Timestamp{Nanos: -1}}},
	} {
		_, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Filter: c.f})
		wants(t, err, invalidField(c.field))
	}
	_, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Function: "a", Filter: &pb.TaskFilter{Function: "b"}})
	wants(t, err, invalidField("function"))
	for _, f := range []*pb.TaskFilter{nil, {}, {ChangedBefore: timestamppb.New(time.Time{})}} {
		_, err := h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: f, DryRun: true})
		wants(t, err, invalidField("filter"))
		_, err = h.tasks.DeleteTasks(h.ctx, &pb.DeleteTasksRequest{Filter: f})
		wants(t, err, invalidField("filter"))
		_, err = h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: f})
		wants(t, err, invalidField("filter"))
	}
}

// TestWatchTasks_CallerWithoutRightToPayloads_GetsNoResult: only its owner and those with the
// right see the result of a task.
func TestWatchTasks_CallerWithoutRightToPayloads_GetsNoResult(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: ["*"]`, "watcher": `observe: true`, "auditor": `observe: true, payloads: true`})
	store := memory.New()
	r := storetest.Full("done", task.Succeeded)
	r.Outcome.Failure, r.ForgetAt = nil, time.Now().Add(time.Hour)
	storetest.Write(t, store, storetest.New(r))
	h := serve(t, dispatch.Options{Store: store}, api.Options{Directory: d})
	for name, result := range map[string]string{"shop": "result", "auditor": "result", "watcher": ""} {
		stream, err := h.tasks.WatchTasks(as(h.ctx, name), &pb.WatchTasksRequest{TaskIds: []string{"done"}})
		var got *pb.Task
		for err == nil && got == nil {
			var resp *pb.WatchTasksResponse
			resp, err = stream.Recv()
			got = resp.GetTask()
		}
		if err != nil || string(got.Result) != result || got.ContentWithheld != (result == "") {
			t.Errorf("%s gets %v, %v; want the result %q", name, got, err, result)
		}
	}
}

// TestBulkCalls_CallerWithoutRight_ChangeOnlyItsOwnTasks: an observer that may also submit
// sees the tasks of others, but can't change them.
func TestBulkCalls_CallerWithoutRight_ChangeOnlyItsOwnTasks(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"other": `submit: ["*"]`, "watcher": `submit: [f], observe: true`, "boss": `administer: true`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	for _, name := range []string{"other", "watcher"} {
		resp, err := h.tasks.Enqueue(as(h.ctx, name), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", TaskId: "of-" + name, Payload: []byte(name)}}})
		if err != nil || resp.Results[0].Error != nil {
			t.Fatal(err, resp)
		}
	}
	watcher := as(h.ctx, "watcher")
	list, err := h.tasks.ListTasks(watcher, &pb.ListTasksRequest{})
	if err != nil || len(list.Tasks) != 2 || list.Tasks[0].Owner != "watcher" {
		t.Errorf("it lists %v, %v", list, err)
	}
	for name, payload := range map[string]string{"other": "", "watcher": "watcher"} {
		got, err := h.tasks.GetTask(watcher, &pb.GetTaskRequest{TaskId: "of-" + name, View: pb.TaskView_TASK_VIEW_FULL})
		if err != nil || string(got.Task.Payload) != payload || got.Task.ContentWithheld != (payload == "") {
			t.Errorf("the task of %s is %v, %v", name, got, err)
		}
	}
	_, err = h.tasks.CancelTask(watcher, &pb.CancelTaskRequest{TaskId: "of-other"})
	wants(t, err, refused{code: codes.PermissionDenied, reason: "MAY_NOT_ADMINISTER"})
	_, err = h.tasks.RetryTask(watcher, &pb.RetryTaskRequest{TaskId: "of-other"})
	wants(t, err, refused{code: codes.PermissionDenied, reason: "MAY_NOT_ADMINISTER"})

	cancel := func(ctx context.Context, want int64) {
		t.Helper()
		resp, err := h.tasks.CancelTasks(ctx, &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "f"}})
		if err != nil || resp.Changed != want {
			t.Errorf("got %v, %v; want %d cancelled", resp, err, want)
		}
	}
	cancel(watcher, 1)
	cancel(as(h.ctx, "boss"), 1)
}

// TestListTasks_ContentInBlobStore_IsNotDescribed: with a payload's hash, an observer could
// confirm a guess of its content.
func TestListTasks_ContentInBlobStore_IsNotDescribed(t *testing.T) {
	store := memory.New()
	r := storetest.Full("done", task.Succeeded)
	r.ForgetAt, r.Payload, r.Blob = time.Now().Add(time.Hour), nil, &task.Blob{Key: "k", Size: 1, SHA256: [32]byte{1}}
	r.Outcome.Failure, r.Outcome.Result, r.Outcome.Blob = nil, nil, r.Blob
	storetest.Write(t, store, storetest.New(r))
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	resp, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{})
	if err != nil || len(resp.Tasks) != 1 || resp.Tasks[0].PayloadBlob != nil || resp.Tasks[0].ResultBlob != nil {
		t.Errorf("got %v, %v", resp, err)
	}
}
