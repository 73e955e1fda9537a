package grpcport

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/apitest"
)

// enqueueStream opens a stream, and sends a request for each batch.
func (h *house) enqueueStream(batches ...[]*pb.EnqueueTask) pb.TaskService_EnqueueStreamClient {
	h.t.Helper()
	stream, err := h.tasks.EnqueueStream(h.ctx)
	if err != nil {
		h.t.Fatal(err)
	}
	if first, err := stream.Recv(); err != nil || len(first.Results) > 0 {
		h.t.Fatalf("the first response is %v, %v; want an empty one", first, err)
	}
	for _, tasks := range batches {
		_ = stream.Send(&pb.EnqueueStreamRequest{Tasks: tasks}) // Recv returns the error
	}
	return stream
}

func TestEnqueueStream_SeveralBatches_StoresEachTaskAsSent(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	a := &pb.EnqueueTask{Function: "f", TaskId: "a", Payload: []byte("1"), Metadata: map[string]string{"k": "v"}}
	b := &pb.EnqueueTask{Function: "g", TaskId: "b"}
	stream := h.enqueueStream([]*pb.EnqueueTask{a, {Function: "?"}}, []*pb.EnqueueTask{b, a})
	_ = stream.CloseSend()
	if r, err := stream.Recv(); err != nil || r.Results[0].TaskId != "a" || r.Results[1].Error.GetReason() != "FUNCTION" {
		t.Fatalf("first batch: %v, %v", r, err)
	}
	if r, err := stream.Recv(); err != nil || r.Results[0].Existed || !r.Results[1].Existed {
		t.Fatalf("second batch: %v, %v", r, err)
	}
	if _, err := stream.Recv(); err != io.EOF {
		t.Errorf("the stream ended with %v, want OK", err)
	}
	for _, want := range []*pb.EnqueueTask{a, b} {
		r, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{TaskId: want.TaskId, View: pb.TaskView_TASK_VIEW_FULL})
		if got := r.GetTask(); err != nil || got.Function != want.Function || string(got.GetPayload()) != string(want.Payload) || len(got.Metadata) != len(want.Metadata) {
			t.Errorf("stored %v, %v; want %v", got, err, want)
		}
	}
}

func TestEnqueueStream_EmptyBatch_EndsTheStream(t *testing.T) {
	_, err := serve(t, dispatch.Options{}, api.Options{}).enqueueStream(nil).Recv()
	wants(t, err, refused{code: codes.InvalidArgument, reason: "TASKS", field: "tasks"})
}

func TestEnqueueStream_Drain_AnswersTheCurrentBatchOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &apitest.SlowDisk{Begun: make(chan struct{}), Written: make(chan struct{})}
		h := serveInside(t, dispatch.Options{}, api.Options{}, func(d *dispatch.Dispatcher) api.Backend {
			disk.Dispatcher = d
			return disk
		})
		batch := []*pb.EnqueueTask{{Function: "f"}}
		idle, busy := h.enqueueStream(), h.enqueueStream(batch, batch)
		<-disk.Begun
		drained := make(chan error)
		go func() { drained <- h.s.Drain(h.ctx) }()
		synctest.Wait()
		disk.Written <- struct{}{}
		if r, err := busy.Recv(); len(r.GetResults()) != 1 {
			t.Errorf("the current batch got %v, %v", r, err)
		}
		for _, stream := range []pb.TaskService_EnqueueStreamClient{idle, busy} {
			_, err := stream.Recv()
			wants(t, err, refused{code: codes.Unavailable, reason: "DRAINING", retry: true})
		}
		if err := <-drained; err != nil {
			t.Error(err)
		}
	})
}

func TestEnqueueStream_ClientDoesNotRead_IsEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{SendLimit: time.Second}, api.Options{})
		invalid := slices.Repeat([]*pb.EnqueueTask{{}}, 1000) // each gets a long error
		stream := h.enqueueStream(slices.Repeat([][]*pb.EnqueueTask{invalid}, 300)...)
		_ = stream.CloseSend()
		time.Sleep(2 * time.Second)
		var err error
		for err == nil {
			_, err = stream.Recv()
		}
		wants(t, err, refused{code: codes.Aborted, reason: "SEND_BLOCKED", retry: true})
	})
}
