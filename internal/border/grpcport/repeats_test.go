package grpcport

import (
	"context"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// hasHeaders makes a call, and reports whether headers come before its status or its first response.
func hasHeaders(t *testing.T, h *house, method string, request proto.Message) bool {
	t.Helper()
	stream, err := h.conn.NewStream(h.ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err == nil {
		err = stream.SendMsg(request)
	}
	if err != nil {
		t.Fatal(err)
	}
	headers, _ := stream.Header() // nil if the status comes in their place
	return headers != nil
}

func TestHeaders_CallWaitsForAWorker_AreSentAtOnce(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	for _, method := range []string{pb.TaskService_Submit_FullMethodName, pb.TaskService_StreamCall_FullMethodName} {
		if !hasHeaders(t, h, method, &pb.SubmitRequest{Function: "f"}) {
			t.Errorf("%s has ended without headers", method)
		}
	}
}

// Each of these requests is invalid, so its error has headers only if they were sent in advance.
func TestHeaders_RequestHasNoID_AreSentAtOnce(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	for _, id := range []string{"", "a"} {
		for method, request := range map[string]proto.Message{
			pb.TaskService_Enqueue_FullMethodName:             &pb.EnqueueRequest{Tasks: slices.Repeat([]*pb.EnqueueTask{{TaskId: id}}, 1001)},
			pb.TaskService_RunTask_FullMethodName:             &pb.RunTaskRequest{Task: &pb.EnqueueTask{TaskId: id}},
			pb.TaskService_SendSignal_FullMethodName:          &pb.SendSignalRequest{SignalId: id},
			pb.ScheduleService_TriggerSchedule_FullMethodName: &pb.TriggerScheduleRequest{RequestId: id},
		} {
			if got := hasHeaders(t, h, method, request); got != (id == "") {
				t.Errorf("%s with the ID %q has headers: %t", method, id, got)
			}
		}
	}
}

// During the shutdown delay, a balancer still runs new tasks, and may be killed meanwhile.
func TestHeaders_BalancerIsUnready_AreSentAtOnce(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	h.s.TurnUnready()
	// The request is invalid, so its error has headers only if they were sent in advance.
	if !hasHeaders(t, h, pb.TaskService_Submit_FullMethodName, &pb.SubmitRequest{}) {
		t.Error("Submit has ended without headers")
	}
}

// A client's retry policy applies only to a status without headers.
func TestHeaders_BalancerDrains_AreLeftOut(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w", 1, "f")
	hasHeaders(t, h, pb.TaskService_Submit_FullMethodName, &pb.SubmitRequest{Function: "f"})
	w.Task() // it keeps the drain going
	ctx, cancel := context.WithCancel(h.ctx)
	var draining sync.WaitGroup
	defer draining.Wait()
	defer cancel()
	draining.Go(func() { _ = h.s.Drain(ctx) })
	testkit.Eventually(t, "the balancer drains", func() bool { return h.d.Info().Draining })
	if hasHeaders(t, h, pb.TaskService_Submit_FullMethodName, &pb.SubmitRequest{Function: "f"}) {
		t.Error("DRAINING comes after headers")
	}
}
