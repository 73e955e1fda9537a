package api_test

import (
	"context"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/apitest"
)

// emitting enqueues the task "a" for a caller, and lets a worker send one item of each kind.
func emitting(ctx context.Context, t *testing.T, h *house) {
	t.Helper()
	if _, err := h.tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: "a", Function: "f"}}}); err != nil {
		t.Fatal(err)
	}
	ses, err := h.d.Attach(dispatch.Registration{Functions: []string{"f"}, Slots: 1})
	if err != nil {
		t.Fatal(err)
	}
	var f dispatch.Frame
	for len(f.Assign) == 0 {
		if err := ses.Next(&f); err != nil {
			t.Fatal(err)
		}
	}
	items := []output.Item{{Kind: output.Data, Body: []byte("data")}, {Kind: output.Log, Body: []byte("secret")}, output.NewProgress(50, "half")}
	for i := range items {
		items[i].Number = uint64(i + 1)
	}
	ses.Output([]dispatch.Output{{Token: f.Assign[0].Token, Items: items}})
}

// kindsRead returns the first letters of the kinds that a caller gets, or the code of its refusal.
func kindsRead(ctx context.Context, h *house, kinds ...pb.OutputKind) (letters string) {
	stream, err := h.tasks.ReadOutput(ctx, &pb.ReadOutputRequest{TaskId: "a", Kinds: kinds})
	for err == nil {
		var m *pb.ReadOutputResponse
		m, err = stream.Recv()
		for _, it := range m.GetItems() {
			letters += "dlp"[it.GetNumber()-1 : it.GetNumber()]
		}
	}
	if code := status.Code(err); code != codes.Unknown { // io.EOF
		return code.String()
	}
	return letters
}

func TestReadOutput_EndUser_SeesNoLogAndNoOtherTask(t *testing.T) {
	d, as := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	ann := as(h.ctx, "ann")
	emitting(ann, t, h)
	for want, got := range map[string]string{
		"dp": kindsRead(ann, h), "PermissionDenied": kindsRead(ann, h, pb.OutputKind_OUTPUT_KIND_LOG), "NotFound": kindsRead(as(h.ctx, "bob"), h),
	} {
		if got != want {
			t.Errorf("got %s; want %s", got, want)
		}
	}
}

// deletingStore deletes a task just before its notes are read, once it is armed.
type deletingStore struct {
	*memory.Store
	armed atomic.Bool
}

func (s *deletingStore) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	if s.armed.Swap(false) {
		if _, err := s.Write(ctx, []task.Change{{Forget: "a"}}); err != nil {
			return nil, err
		}
	}
	return s.Store.Notes(ctx, q)
}

func TestReadOutput_TaskIsDeletedMeanwhile_DoesNotEndAsIfWhole(t *testing.T) {
	store := &deletingStore{Store: memory.New()}
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	emitting(h.ctx, t, h)
	if _, err := h.d.CancelTask(h.ctx, "a"); err != nil {
		t.Fatal(err)
	}
	store.armed.Store(true)
	if got := kindsRead(h.ctx, h); got != "NotFound" {
		t.Errorf("got %q", got)
	}
}

func TestOutput_CallerWithoutContent_IsWithheld(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f]`, "ops": `observe: true`, "dev": `observe: true, payloads: true`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	emitting(as(h.ctx, "shop"), t, h)
	for who, want := range map[string]string{"shop": "dlp", "dev": "dlp", "ops": "PermissionDenied"} {
		if got := kindsRead(as(h.ctx, who), h); got != want {
			t.Errorf("%s reads %s; want %s", who, got, want)
		}
		got, err := h.tasks.GetTask(as(h.ctx, who), &pb.GetTaskRequest{TaskId: "a"})
		if withheld := who == "ops"; err != nil || (got.GetTask().GetProgress() == nil) != withheld || got.GetTask().GetContentWithheld() != withheld {
			t.Errorf("%s gets %v, %v", who, got, err)
		}
	}
}
