package api_test

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

func TestPauseFunction_UntilResume_AssignsNothing(t *testing.T) {
	h, k := serveShelf(t, dispatch.Options{})
	for i, c := range []struct{ pause, was bool }{{false, false}, {true, false}, {true, true}, {false, true}, {false, false}} {
		var was bool
		var err error
		if c.pause {
			r, e := h.admin.PauseFunction(h.ctx, &pb.PauseFunctionRequest{Function: "f"})
			was, err = r.GetWasPaused(), e
		} else {
			r, e := h.admin.ResumeFunction(h.ctx, &pb.ResumeFunctionRequest{Function: "f"})
			was, err = r.GetWasPaused(), e
		}
		if err != nil || was != c.was || k.Paused["f"] != c.pause {
			t.Errorf("step %d: was paused %v, %v; want %v", i, was, err, c.was)
		}
	}
	want := refused{codes.InvalidArgument, "FUNCTION", "function", false}
	_, err := h.admin.PauseFunction(h.ctx, &pb.PauseFunctionRequest{})
	wants(t, err, want)
	_, err = h.admin.ResumeFunction(h.ctx, &pb.ResumeFunctionRequest{Function: "a b"})
	wants(t, err, want)
	// A stored pause can be undone, even if the function's name has been reserved since.
	if _, err = h.admin.ResumeFunction(h.ctx, &pb.ResumeFunctionRequest{Function: "_other"}); err != nil {
		t.Errorf("resume _other: %v", err)
	}
	k.Breaks(&dispatch.StoreError{Cause: errors.New("full")})
	_, err = h.admin.ResumeFunction(h.ctx, &pb.ResumeFunctionRequest{Function: "f"})
	wants(t, err, refused{codes.Unavailable, "STORE_UNAVAILABLE", "", true})
}

func TestDrainWorker_GetsNoMoreTasks(t *testing.T) {
	h, _ := serveShelf(t, dispatch.Options{})
	if _, err := h.admin.DrainWorker(h.ctx, &pb.DrainWorkerRequest{WorkerId: "w1"}); err != nil {
		t.Error(err)
	}
	_, err := h.admin.DrainWorker(h.ctx, &pb.DrainWorkerRequest{WorkerId: "w2"})
	wants(t, err, refused{codes.NotFound, "WORKER_NOT_FOUND", "", false})
	for _, id := range []string{"", "a b"} {
		_, err = h.admin.DrainWorker(h.ctx, &pb.DrainWorkerRequest{WorkerId: id})
		wants(t, err, refused{codes.InvalidArgument, "WORKER_ID", "worker_id", false})
	}
}

func TestGetServerInfo_Store_IsDescribed(t *testing.T) {
	h, k := serveShelf(t, dispatch.Options{})
	info, err := h.admin.GetServerInfo(h.ctx, &pb.GetServerInfoRequest{})
	if err != nil || info.Store != "shelf" || info.StoreError != "" {
		t.Errorf("%v, %v", info, err)
	}
	k.Breaks(errors.New("no space left"))
	if info, err = h.admin.GetServerInfo(h.ctx, &pb.GetServerInfoRequest{}); err != nil || info.StoreError != "no space left" {
		t.Errorf("%v, %v", info, err)
	}
}

// TestPause_TasksThatAWorkerHas_GoOn: a pause affects only later assignments. Tasks that
// a worker already has, even prefetched ones, are neither cancelled nor requeued.
func TestPause_TasksThatAWorkerHas_GoOn(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 2, "f") // one slot to run a task, and one to prefetch
	running := submitting(h, &pb.SubmitRequest{Function: "f", Payload: []byte("running")})
	first := w.Task()
	prefetched := submitting(h, &pb.SubmitRequest{Function: "f", Payload: []byte("prefetched")})
	second := w.Task()
	queued := submitting(h, &pb.SubmitRequest{Function: "f", Payload: []byte("queued")})
	testkit.Eventually(h.t, "the third waits", func() bool { return h.d.Info().Queued == 1 })
	if _, err := h.admin.PauseFunction(h.ctx, &pb.PauseFunctionRequest{Function: "f"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		task *pb.AssignTask
		got  <-chan submitted
	}{{first, running}, {second, prefetched}} {
		w.Answer(c.task, "done")
		if o := <-c.got; o.err != nil || string(o.resp.Result) != "done" || o.resp.Attempt != 1 {
			t.Errorf("%v, %v: want the result of the first attempt", o.resp, o.err)
		}
	}
	if n := h.d.Info(); n.Queued != 1 || n.Running != 0 {
		t.Errorf("%+v: want the third still to wait", n.Counts)
	}
	if _, err := h.admin.ResumeFunction(h.ctx, &pb.ResumeFunctionRequest{Function: "f"}); err != nil {
		t.Fatal(err)
	}
	if a := w.Recv(); len(a.CancelTasks) != 0 || len(a.AssignTasks) != 1 || string(a.AssignTasks[0].Payload) != "queued" {
		t.Errorf("%v: want the third, and no cancel before", a)
	} else {
		w.Answer(a.AssignTasks[0], "done")
	}
	<-queued
}
