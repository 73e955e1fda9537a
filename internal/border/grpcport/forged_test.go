package grpcport

import (
	"context"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// TestWork_ForgedResult_IsIgnored: a worker of another function or principal cannot set a
// task's result by its ID and token, neither with a late answer nor with a claim.
func TestWork_ForgedResult_IsIgnored(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{
		"client": `submit: [f]`, "farm": `work: [f]`, "thief": `work: [f]`, "other": `work: [g]`,
	})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	register := func(principal, function string, running ...*pb.RunningTask) (w *apitest.Worker, leave func()) {
		t.Helper()
		ctx, cancel := context.WithCancel(as(h.ctx, principal))
		stream, err := h.work.Work(ctx)
		if err != nil {
			t.Fatal(err)
		}
		w = &apitest.Worker{T: h.t, Stream: stream}
		w.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: principal, Slots: 1, Functions: []string{function}, Running: running}})
		if _, err := stream.Recv(); err != nil {
			t.Fatal(err)
		}
		return w, cancel
	}
	client := as(h.ctx, "client")
	resp, err := h.tasks.Enqueue(client, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: "known", Function: "f"}}})
	if err != nil || resp.Results[0].Error != nil {
		t.Fatal(resp, err)
	}
	w, leave := register("farm", "f")
	a := w.Task()
	leave()
	testkit.Eventually(h.t, "the worker is gone", func() bool { return h.d.Info().Sessions == 0 })
	claim := &pb.RunningTask{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token}
	for _, c := range []struct{ principal, function string }{{"other", "g"}, {"thief", "f"}} {
		for _, running := range [][]*pb.RunningTask{nil, {claim}} {
			forger, leave := register(c.principal, c.function, running...)
			forger.Answer(a, "forged")
			forger.Stream.CloseSend()
			_ = forger.End() // the server has read all of its frames
			leave()
		}
	}
	back, leave := register("farm", "f")
	defer leave()
	back.Answer(a, "true")
	got, err := h.tasks.WaitTask(client, &pb.WaitTaskRequest{TaskId: "known"})
	if err != nil || string(got.GetTask().GetResult()) != "true" {
		t.Errorf("the outcome is %v, %v", got, err)
	}
}
