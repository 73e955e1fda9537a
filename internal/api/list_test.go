package api_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/apitest"
)

// history returns a store with the tasks a to d, which were enqueued in the order c, a, d, b. All but d have
// finished, in the order b, a, c. a and d have the key k.
func history(t *testing.T) *memory.Store {
	t.Helper()
	s, now := memory.New(), time.Now()
	for id, state := range map[string]task.State{"a": task.Failed, "b": task.Succeeded, "c": task.Failed, "d": task.Queued} {
		r := storetest.Full(id, state)
		r.Enqueued, r.Deadline = now.Add(time.Duration(strings.Index("cadb", id))), now.Add(time.Hour)
		if state.Terminal() {
			r.Finished, r.ForgetAt = now.Add(time.Duration(strings.Index("bac", id))), now.Add(time.Hour)
		}
		if id == "a" || id == "d" {
			r.Key = "k"
		}
		storetest.Write(t, s, storetest.New(r))
	}
	return s
}

func (h *house) listed(req *pb.ListTasksRequest) (ids string) {
	h.t.Helper()
	for req.PageSize = 1; ; {
		resp, err := h.tasks.ListTasks(h.ctx, req)
		if err != nil {
			h.t.Fatal(err)
		}
		for _, t := range resp.Tasks {
			ids += t.TaskId
		}
		if req.PageToken = resp.NextPageToken; req.PageToken == "" {
			return ids
		}
	}
}

func TestListTasks_EachOrder_IsKeptAcrossPages(t *testing.T) {
	h := serve(t, dispatch.Options{Store: history(t)}, api.Options{})
	for order, want := range map[pb.TaskOrder][2]string{
		pb.TaskOrder_TASK_ORDER_UNSPECIFIED: {"dcba", "da"}, pb.TaskOrder_TASK_ORDER_ID: {"dcba", "da"},
		pb.TaskOrder_TASK_ORDER_ENQUEUED: {"bdac", "da"}, pb.TaskOrder_TASK_ORDER_FINISHED: {"cab", "a"},
	} {
		got := [2]string{h.listed(&pb.ListTasksRequest{Order: order}), h.listed(&pb.ListTasksRequest{Order: order, Filter: &pb.TaskFilter{Key: "k"}})}
		if got != want {
			t.Errorf("%v: all and those of the key are %v, want %v", order, got, want)
		}
	}
}

func TestListTasks_InvalidOrderOrTokenOfAnother_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{Store: history(t)}, api.Options{})
	_, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Order: 4})
	wants(t, err, invalidField("order"))
	_, err = h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Order: pb.TaskOrder_TASK_ORDER_FINISHED, State: pb.TaskState_TASK_STATE_QUEUED})
	wants(t, err, invalidField("order"))
	for from := range pb.TaskOrder(3) {
		first, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Order: from, PageSize: 1})
		if err != nil {
			t.Fatal(err)
		}
		_, err = h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Order: (from + 1) % 3, PageToken: first.NextPageToken})
		wants(t, err, invalidField("page_token"))
	}
}

// PostgreSQL deletes outcomes up to a day late, and this store does not before a second has passed.
func TestListings_RetentionHasPassed_LeaveTheTaskOut(t *testing.T) {
	store, r := history(t), storetest.Full("e", task.Failed)
	r.Finished, r.ForgetAt = time.Now().Add(-time.Hour), time.Now()
	storetest.Write(t, store, storetest.New(r))
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	reasons, err := h.tasks.ListFailureReasons(h.ctx, &pb.ListFailureReasonsRequest{})
	if err != nil || reasons.Reasons[0].Tasks != 2 {
		t.Errorf("the failures are %v, %v; want 2", reasons, err)
	}
	if got := h.listed(&pb.ListTasksRequest{}); got != "dcba" {
		t.Errorf("got %s, want dcba", got)
	}
}

func TestDeleteTask_FinishedOrNot_DeletesOnlyThatTaskOrRefuses(t *testing.T) {
	store, longer := history(t), storetest.Full("ab", task.Failed)
	longer.ForgetAt = time.Now().Add(time.Hour)
	storetest.Write(t, store, storetest.New(longer))
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	remove := func(id string) error {
		_, err := h.tasks.DeleteTask(h.ctx, &pb.DeleteTaskRequest{TaskId: id})
		return err
	}
	if err := remove("a"); err != nil {
		t.Fatal(err)
	}
	wants(t, remove("a"), refused{code: codes.NotFound, reason: "TASK_NOT_FOUND"})
	wants(t, remove("d"), refused{code: codes.FailedPrecondition, reason: "TASK_NOT_FINISHED"})
	wants(t, remove("a/"), invalidField("task_id"))
	if got := h.listed(&pb.ListTasksRequest{}); got != "dcbab" {
		t.Errorf("%s are left, want d, c, b and ab", got)
	}
}

func TestFailedRetention_OfBalancerOrTask_DecidesWhenATaskAndItsCallbackAreForgotten(t *testing.T) {
	const day = 24 * time.Hour
	h := serve(t, dispatch.Options{Store: memory.New(), Balance: balance.Options{FailedRetention: 7 * day}}, api.Options{})
	h.worker("w", 1, "succeeds").Work(apitest.Echo)
	h.worker("v", 1, "fails").Work(func(*pb.AssignTask) *pb.TaskResult { return &pb.TaskResult{Failure: &pb.Failure{}} })
	wantKept := func(got *pb.Task, want time.Duration) {
		t.Helper()
		if kept := got.GetForgetTime().AsTime().Sub(got.GetFinishTime().AsTime()); kept != want {
			t.Errorf("%v is kept for %v, want %v", got, kept, want)
		}
	}
	for _, c := range []struct {
		function                string
		retention, failed, want time.Duration
	}{
		{"succeeds", 0, 0, day}, {"succeeds", 0, 3 * day, day}, {"fails", 0, 0, 7 * day}, {"fails", 9 * day, 0, 9 * day}, {"fails", 0, time.Hour, time.Hour},
	} {
		run, err := h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Task: &pb.EnqueueTask{
			Function: c.function, Retention: durationpb.New(c.retention), FailedRetention: durationpb.New(c.failed), OnFinish: &pb.Callback{Function: c.function},
		}})
		if err != nil {
			t.Fatal(err)
		}
		wantKept(run.Task, c.want)
		callback, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: run.Task.CallbackTaskId})
		if err != nil {
			t.Fatal(err)
		}
		wantKept(callback.Task, c.want)
	}
	_, err := h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f", FailedRetention: durationpb.New(400 * day)}})
	wants(t, err, invalidField("failed_retention"))
}

// shortScans is a store that examines two tasks for a page.
type shortScans struct{ *memory.Store }

func (s shortScans) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	page, next, err := s.Store.List(ctx, task.Query{Order: q.Order, Before: q.Before, Limit: 2})
	return slices.DeleteFunc(page, func(r task.Record) bool { return !q.Matches(&r) }), next, err
}

func TestListTasks_Answerer_GetsNoTokenWithTheIDOfAHiddenTask(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f]`, "boss": `answer: [f]`})
	h := serve(t, dispatch.Options{Store: shortScans{memory.New()}}, api.Options{Directory: d})
	boss := as(h.ctx, "boss")
	h.ctx = as(h.ctx, "shop")
	h.graph(question("a"), step("b", "f"), question("c"), step("d", "f"), step("e", "f"))
	page, err := h.tasks.ListTasks(boss, &pb.ListTasksRequest{})
	if id, _ := base64.RawURLEncoding.DecodeString(page.GetNextPageToken()); err != nil || string(id) != "c" {
		t.Errorf("the first page ends at %q: %v", id, err)
	}
	h.ctx = boss
	if got := h.listed(&pb.ListTasksRequest{}); got != "ca" {
		t.Errorf("all pages have %q, want ca", got)
	}
}

func TestListings_Owner_GetsNoTokenWithTheIDOfAnotherOwner(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f]`, "bank": `submit: [f]`})
	store, o := shortScans{memory.New()}, api.Options{Directory: d}
	h, other := serve(t, dispatch.Options{Store: store}, o), serve(t, dispatch.Options{Store: store}, o)
	shop, bank := as(h.ctx, "shop"), as(h.ctx, "bank")
	for _, id := range slices.Concat([]string{"a"}, numbered("secret", 7), []string{"z"}) {
		if h.ctx = bank; len(id) == 1 {
			h.ctx = shop
		}
		h.graph(step(id, "f"))
	}
	for _, order := range []pb.TaskOrder{pb.TaskOrder_TASK_ORDER_ID, pb.TaskOrder_TASK_ORDER_ENQUEUED} {
		ids, pages := "", 0
		for req := (&pb.ListTasksRequest{Order: order}); pages == 0 || req.PageToken != ""; pages++ {
			page, err := h.tasks.ListTasks(shop, req)
			if text, _ := base64.RawURLEncoding.DecodeString(page.GetNextPageToken()); err != nil || bytes.Contains(text, []byte("secret")) {
				t.Fatalf("a page ends at %q: %v", text, err)
			}
			for _, found := range page.Tasks {
				ids += found.TaskId
			}
			h, other, req.PageToken = other, h, page.NextPageToken
			if order == pb.TaskOrder_TASK_ORDER_ID && req.PageToken != "" {
				rest, err := h.tasks.CancelTasks(shop, &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "f"}, DryRun: true, PageToken: req.PageToken})
				if rest.GetMatched() != 1 {
					t.Errorf("a bulk action continues with %v, %v", rest, err)
				}
			}
		}
		if ids != "za" || pages <= 2 {
			t.Errorf("%v: %d pages have %q", order, pages, ids)
		}
	}
	_, err := h.tasks.ListTasks(shop, &pb.ListTasksRequest{PageToken: base64.RawURLEncoding.EncodeToString([]byte("s/damaged"))})
	wants(t, err, invalidField("page_token"))
}
