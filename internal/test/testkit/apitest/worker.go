package apitest

import (
	"errors"
	"io"
	"testing"

	pb "reparto/gen/reparto/v1"
)

// Worker is a worker on a Work stream that the test plays itself.
type Worker struct {
	T      testing.TB
	Stream pb.WorkerService_WorkClient
	Ack    *pb.Ack  // nil until it is registered
	Acked  []uint64 // tokens of acknowledged results
}

// Send sends a frame.
func (w *Worker) Send(f *pb.WorkRequest) {
	w.T.Helper()
	if err := w.Stream.Send(f); err != nil && !errors.Is(err, io.EOF) { // on EOF, Recv returns the reason
		w.T.Fatal(err)
	}
}

// Recv returns the next frame with content other than heartbeats and acknowledgements. It
// echoes heartbeats and stores acknowledgements.
func (w *Worker) Recv() *pb.WorkResponse {
	w.T.Helper()
	for {
		f, err := w.Stream.Recv()
		if err != nil {
			w.T.Fatalf("worker: %v", err)
		}
		w.Acked = append(w.Acked, f.AckedTokens...)
		if f.Heartbeat != nil {
			w.Send(&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}})
		}
		if len(f.AssignTasks)+len(f.CancelTasks) > 0 || f.Drain != nil {
			return f
		}
	}
}

// Task returns the next assignment.
func (w *Worker) Task() *pb.AssignTask {
	w.T.Helper()
	f := w.Recv()
	if len(f.AssignTasks) != 1 {
		w.T.Fatalf("worker: the frame %v has %d assignments, want 1", f, len(f.AssignTasks))
	}
	return f.AssignTasks[0]
}

// Cancelled returns the next cancellation.
func (w *Worker) Cancelled() *pb.CancelTask {
	w.T.Helper()
	f := w.Recv()
	if len(f.CancelTasks) != 1 {
		w.T.Fatalf("worker: the frame %v has %d cancels, want 1", f, len(f.CancelTasks))
	}
	return f.CancelTasks[0]
}

// Answer sends the result of an assignment.
func (w *Worker) Answer(a *pb.AssignTask, result string) {
	w.T.Helper()
	w.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{
		{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token, Result: []byte(result)}}})
}

// Fail sends the failure of an assignment.
func (w *Worker) Fail(a *pb.AssignTask, f *pb.Failure) {
	w.T.Helper()
	w.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{
		{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token, Failure: f}}})
}

// End reads until the stream ends and returns its error; nil means OK.
func (w *Worker) End() error {
	for {
		if _, err := w.Stream.Recv(); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
	}
}

// Work answers all assignments in the background with the return value of result, until
// the stream ends. If result returns nil, it sends no answer.
func (w *Worker) Work(result func(*pb.AssignTask) *pb.TaskResult) *Worker {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			f, err := w.Stream.Recv()
			if err != nil {
				return
			}
			up := &pb.WorkRequest{Heartbeat: f.Heartbeat, Drain: f.Drain}
			for _, a := range f.AssignTasks {
				r := result(a)
				r.TaskId, r.Attempt, r.Token = a.TaskId, a.Attempt, a.Token
				up.TaskResults = append(up.TaskResults, r)
			}
			_ = w.Stream.Send(up) // Recv reports the end
			if f.Drain != nil {
				_ = w.Stream.CloseSend()
			}
		}
	}()
	w.T.Cleanup(func() { <-done }) // the stream ends with the context of the test
	return w
}

// Echo answers an assignment with its payload.
func Echo(a *pb.AssignTask) *pb.TaskResult { return &pb.TaskResult{Result: a.Payload} }
