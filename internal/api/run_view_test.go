package api_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/apitest"
)

func TestListTasks_ProgressAndPreview_NeedTheRightToContent(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f, g]`, "ops": `observe: true`, "dev": `observe: true, payloads: true`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	emitting(as(h.ctx, "shop"), t, h)
	// This write also stores that a has output.
	if _, err := h.tasks.Enqueue(as(h.ctx, "shop"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: "b", Function: "g", Payload: make([]byte, 200)}}}); err != nil {
		t.Fatal(err)
	}
	for who, sees := range map[string]bool{"shop": true, "dev": true, "ops": false} {
		for _, previews := range []bool{false, true} {
			got, err := h.tasks.ListTasks(as(h.ctx, who), &pb.ListTasksRequest{Previews: previews})
			if err != nil || len(got.Tasks) != 2 {
				t.Fatalf("%s gets %v, %v", who, got, err)
			}
			b, a := got.Tasks[0], got.Tasks[1]
			if a.Attempt != 1 || a.StartTime == nil || b.StartTime != nil || (a.Progress != nil) != sees || (b.PayloadPreview != nil) != (sees && previews) {
				t.Errorf("%s, with previews %v, gets %v", who, previews, got)
			}
		}
	}
}

func TestChildren_OfAnEarlierTaskOfTheID_AreLeftOut(t *testing.T) {
	store, parent, earlier := memory.New(), storetest.Parent("p", task.Succeeded), storetest.Child("p", "earlier", task.Failed)
	earlier.Parent().Enqueued = storetest.Epoch.Add(-time.Hour)
	failed := storetest.Child("p", "a", task.Failed)
	for _, r := range []*task.Record{
		parent, earlier, failed, storetest.Child(failed.ID, "below", task.Failed), storetest.Child("p", "b", task.Succeeded), storetest.Child("p", "c", task.Succeeded),
	} {
		r.ForgetAt = time.Now().Add(time.Hour)
		storetest.Write(t, store, storetest.New(r))
	}
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	got, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: "p"})
	want := []*pb.StateCount{{State: pb.TaskState_TASK_STATE_SUCCEEDED, Tasks: 2}, {State: pb.TaskState_TASK_STATE_FAILED, Tasks: 1}}
	if err != nil || !proto.Equal(&pb.Task{Children: got.Task.Children}, &pb.Task{Children: want}) {
		t.Errorf("got %v, %v; want the children %v", got, err, want)
	}
	if got := h.listed(&pb.ListTasksRequest{Filter: &pb.TaskFilter{ParentId: "p", State: pb.TaskState_TASK_STATE_FAILED}}); got != failed.ID {
		t.Errorf("the failed children are %s, want %s", got, failed.ID)
	}
	// Once the parent is deleted, nothing tells its children from earlier ones.
	for i, f := range []*pb.TaskFilter{{ParentId: "p"}, {NoParent: true}, {ParentId: "p"}} {
		if got, err := h.tasks.DeleteTasks(h.ctx, &pb.DeleteTasksRequest{Filter: f}); err != nil || got.Changed != [...]int64{3, 1, 1}[i] {
			t.Errorf("deletion %d: %v, %v", i+1, got, err)
		}
	}
	for _, f := range []*pb.TaskFilter{{ParentId: "p", NoParent: true}, {ParentId: "no id"}} {
		if _, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{Filter: f}); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: %v, want a refusal", f, err)
		}
	}
}

func TestGetTask_Steps_HaveValuesOnlyWithTheRightPayloads(t *testing.T) {
	store, run := memory.New(), storetest.New(storetest.Parent("p", task.Failed))
	run.Record.Owner, run.Record.ForgetAt = "shop", time.Now().Add(time.Hour)
	run.Notes = []task.Note{
		(&task.Step{Name: "pay", Kind: task.ChildStep}).Note(0),
		(&task.Step{Name: "price", Kind: task.PlainStep, Attempt: 2, Ended: time.Unix(9, 0), Took: time.Second, Value: []byte("40")}).Note(1),
	}
	storetest.Write(t, store, run)
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f]`, "ops": `observe: true`, "dev": `observe: true, payloads: true`})
	h := serve(t, dispatch.Options{Store: store}, api.Options{Directory: d})
	for _, who := range []string{"shop", "ops", "dev"} {
		for _, view := range []pb.TaskView{pb.TaskView_TASK_VIEW_UNSPECIFIED, pb.TaskView_TASK_VIEW_FULL} {
			want := &pb.TaskStep{
				Name: "price", Kind: pb.StepKind_STEP_KIND_STEP, Attempt: 2, ValueBytes: 2,
				StartTime: &timestamppb.Timestamp{Seconds: 8}, EndTime: &timestamppb.Timestamp{Seconds: 9},
			}
			if who == "dev" && view == pb.TaskView_TASK_VIEW_FULL {
				want.Value = []byte("40")
			}
			got, err := h.tasks.GetTask(as(h.ctx, who), &pb.GetTaskRequest{TaskId: "p", View: view, Steps: true})
			if err != nil || len(got.Task.Steps) != 1 || !proto.Equal(got.Task.Steps[0], want) {
				t.Errorf("%s gets %v, %v with %v; want %v", who, got, err, view, want)
			}
		}
	}
}

func TestChild_OfWhichAFailedParentHasNoCopy_StaysAsLongAsThat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, run := memory.New(), storetest.New(storetest.Parent("p", task.Failed))
		copied, large, uncopied := storetest.Child("p", "a", task.Succeeded), storetest.Child("p", "b", task.Succeeded), storetest.Child("p", "c", task.Succeeded)
		large.Outcome.Blob = &task.Blob{Key: "result"}
		run.Record.Finished, run.Record.ForgetAt = time.Now(), time.Now().Add(time.Minute)
		run.Notes = []task.Note{{Name: task.OutcomeNote(0), Body: copied.Ending(false).Note}, {Name: task.OutcomeNote(1), Body: large.Ending(false).Note}}
		storetest.Write(t, store, run)
		for _, r := range []*task.Record{copied, large, uncopied, storetest.Child("p", "d", task.Failed)} {
			r.Finished, r.ForgetAt = time.Now(), time.Now().Add(10*time.Second)
			storetest.Write(t, store, storetest.New(r))
		}
		h := serve(t, dispatch.Options{Store: store}, api.Options{})
		if _, err := h.tasks.DeleteTask(h.ctx, &pb.DeleteTaskRequest{TaskId: uncopied.ID}); !strings.Contains(status.Convert(err).Message(), "task p still needs") {
			t.Errorf("the deletion ends with %v", err)
		}
		for _, c := range []struct {
			after time.Duration
			kept  []string
		}{{30 * time.Second, []string{"b", "c", "d"}}, {2 * time.Minute, nil}} {
			time.Sleep(c.after)
			page, _, err := store.List(t.Context(), task.Query{Parent: "p", Limit: 10})
			var kept []string
			for i := range page {
				kept = append(kept, page[i].Parent().Name)
			}
			if slices.Sort(kept); err != nil || !slices.Equal(kept, c.kept) {
				t.Errorf("after %v, the children %v are stored, want %v; error %v", c.after, kept, c.kept, err)
			}
		}
	})
}
