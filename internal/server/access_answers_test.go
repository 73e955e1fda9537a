package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// overwrite enqueues a task for sum with FreshId and the ID of a finished task of other.
// The test fails if that task changes.
func (w *town) overwrite(ctx context.Context, theirs string) error {
	tasks := pb.NewTaskServiceClient(w.conn)
	resp, err := tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: theirs, Function: "sum", FreshId: true}}})
	if err == nil {
		err = framed(resp.Results[0].Error)
	}
	got, lost := tasks.GetTask(w.as("other"), &pb.GetTaskRequest{TaskId: theirs})
	if lost != nil || got.Task.Function != "images.resize" || got.Task.State != pb.TaskState_TASK_STATE_CANCELLED {
		w.t.Errorf("after an enqueue that ended with %v the task is %v, %v", err, got, lost)
	}
	return err
}

// attack describes how a session tries to answer an attempt of another session.
type attack struct {
	name    string
	claimed bool // the session first claims the attempt as running
}

// TestAnswers_OfAnotherSession_CountOnlyFromSamePrincipal: a worker's stream breaks
// during a task, and other sessions answer the task with the worker's token.
func TestAnswers_OfAnotherSession_CountOnlyFromSamePrincipal(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		w := at.town(textBoth)
		columns := []struct{ kind, function, is string }{
			{"worker", "sum", "the principal that had the attempt"},
			{"coworker", "sum", "another one that works for the function"},
			{"elsewhere", "images.resize", "one that works for another function"},
		}
		var table strings.Builder
		table.WriteString("| a worker sends |")
		for _, c := range columns {
			fmt.Fprintf(&table, " %s |", c.is)
		}
		table.WriteString("\n|---|" + strings.Repeat("---|", len(columns)) + "\n")
		for _, a := range []attack{{"a claim of the attempt, and its result", true}, {"a late result of the attempt", false}} {
			fmt.Fprintf(&table, "| %s |", a.name)
			for _, c := range columns {
				fmt.Fprintf(&table, " %s |", w.answer(a, c.kind, c.function))
			}
			table.WriteString("\n")
		}
		inDocument(t, accessTables, "answers-access", table.String())
	})
}

// answer assigns a new task for sum to worker, breaks its stream, and answers the task
// from another session. It returns whether that answer is accepted.
func (w *town) answer(a attack, kind, function string) string {
	w.t.Helper()
	tasks := pb.NewTaskServiceClient(w.conn)
	resp, err := tasks.Enqueue(w.as("client"), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "sum"}}})
	if err != nil || resp.Results[0].Error != nil {
		w.t.Fatal(err, resp)
	}
	id := resp.Results[0].TaskId
	first, leave := w.session("worker", &pb.Register{WorkerId: "first", Slots: 1, Functions: []string{"sum"}})
	had := first(func(f *pb.WorkResponse) bool { return len(f.AssignTasks) > 0 }).AssignTasks[0]
	leave(nil)
	testkit.Eventually(w.t, "the worker has left", func() bool { return w.s.dispatch.Info().Sessions == 0 })

	again := &pb.Register{WorkerId: "second", Slots: 1, Functions: []string{function}}
	if a.claimed {
		again.WorkerId = "first"
		again.Running = []*pb.RunningTask{{TaskId: id, Attempt: had.Attempt, Token: had.Token}}
	}
	second, leave := w.session(kind, again)
	defer func() {
		leave(nil)
		testkit.Eventually(w.t, "the worker has left", func() bool { return w.s.dispatch.Info().Sessions == 0 })
	}()
	leave(&pb.WorkRequest{TaskResults: []*pb.TaskResult{{TaskId: id, Attempt: had.Attempt, Token: had.Token, Result: []byte("answer")}}})
	second(func(f *pb.WorkResponse) bool { return slices.Contains(f.AckedTokens, had.Token) })
	got, err := tasks.GetTask(w.as("client"), &pb.GetTaskRequest{TaskId: id})
	if err != nil {
		w.t.Fatal(err)
	}
	if string(got.Task.Result) == "answer" {
		return "counts"
	}
	if got.Task.State == pb.TaskState_TASK_STATE_SUCCEEDED {
		w.t.Errorf("the task has the result %q", got.Task.Result)
	}
	if _, err := tasks.CancelTask(w.as("client"), &pb.CancelTaskRequest{TaskId: id}); err != nil {
		w.t.Fatal(err)
	}
	return "is ignored"
}

// session registers a worker. read returns the next frame that matches; send sends a
// frame, or breaks the stream if the frame is nil.
func (w *town) session(kind string, r *pb.Register) (read func(func(*pb.WorkResponse) bool) *pb.WorkResponse, send func(*pb.WorkRequest)) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.as(kind))
	stream, err := pb.NewWorkerServiceClient(w.conn).Work(ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	read = func(wanted func(*pb.WorkResponse) bool) *pb.WorkResponse {
		w.t.Helper()
		for {
			f, err := stream.Recv()
			if err != nil {
				w.t.Fatal(errors.Join(errors.New("waiting for a frame"), err))
			}
			if wanted(f) {
				return f
			}
		}
	}
	send = func(f *pb.WorkRequest) {
		if f == nil {
			cancel()
			return
		}
		_ = stream.Send(f) // read returns the error
	}
	send(&pb.WorkRequest{Register: r})
	return read, send
}
