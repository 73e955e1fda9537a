package testkit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// Emitter is a worker with one slot that sends the output that its test chooses. Only one goroutine
// may use it.
type Emitter struct {
	// Task is its last assignment.
	Task *pb.AssignTask
	// Disconnect breaks its stream.
	Disconnect func()
	// NoRepeats makes Connect register without Register.repeats.
	NoRepeats bool
	// Forwards makes Connect offer this function as an HTTP server, instead of "f".
	Forwards string
	// RunID and Registration are Register.run_id and attempt. Connect raises Registration by one.
	RunID        string
	Registration uint64

	t      testing.TB
	id     string
	stream pb.WorkerService_WorkClient
}

// IdleEmitter returns a worker of the function "f" that is not connected yet.
func IdleEmitter(t testing.TB, workerID string) *Emitter { return &Emitter{t: t, id: workerID} }

// NewEmitter registers a worker of the function "f", and waits for its first task.
func NewEmitter(t testing.TB, conn grpc.ClientConnInterface, workerID string) *Emitter {
	t.Helper()
	e := &Emitter{t: t, id: workerID}
	e.Connect(conn)
	e.AwaitTask()
	return e
}

// Connect registers, and claims the last assignment.
func (e *Emitter) Connect(conn grpc.ClientConnInterface) {
	e.t.Helper()
	r := &pb.Register{WorkerId: e.id, Functions: []string{"f"}, Slots: 1, Notes: true, Saves: true, Pages: true}
	if e.Forwards != "" {
		r.Functions, r.Forwards = []string{e.Forwards}, true
	}
	e.Registration++
	r.Repeats, r.RunId, r.Attempt = !e.NoRepeats, e.RunID, e.Registration
	if a := e.Task; a != nil {
		r.Running = []*pb.RunningTask{{TaskId: a.GetTaskId(), Attempt: a.GetAttempt(), Token: a.GetToken()}}
	}
	ctx, cancel := context.WithCancel(e.t.Context())
	e.Disconnect = cancel
	defer time.AfterFunc(Patience, cancel).Stop()
	e.stream, _ = Register(ctx, e.t, conn, r)
}

// Await receives frames until one meets a condition.
func (e *Emitter) Await(what string, meets func(*pb.WorkResponse) bool) {
	e.t.Helper()
	defer time.AfterFunc(Patience, e.Disconnect).Stop()
	for {
		frame, err := e.stream.Recv()
		if err != nil {
			e.t.Fatalf("worker %s waits for %s: %v", e.id, what, err)
		}
		if frame.GetHeartbeat() != nil {
			e.Frame(&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}})
		}
		if meets(frame) {
			return
		}
	}
}

// AwaitTask waits for the next assignment.
func (e *Emitter) AwaitTask() {
	e.t.Helper()
	e.Await("a task", func(f *pb.WorkResponse) bool {
		for _, e.Task = range f.GetAssignTasks() {
			return true
		}
		return false
	})
}

// AwaitAck waits until the items up to a number are acknowledged.
func (e *Emitter) AwaitAck(number uint64) {
	e.t.Helper()
	e.Await(fmt.Sprint("the acknowledgement of item ", number), func(f *pb.WorkResponse) bool {
		for _, a := range f.GetOutputAcks() {
			if a.GetToken() == e.Task.GetToken() && a.GetNumber() >= number {
				return true
			}
		}
		return false
	})
}

// Frame sends a frame.
func (e *Emitter) Frame(f *pb.WorkRequest) {
	e.t.Helper()
	if err := e.stream.Send(f); err != nil {
		e.t.Fatalf("worker %s sends: %v", e.id, err)
	}
}

// Send sends items with the numbers from first on. A text that begins with "log " is a log line, one
// such as "50% half" is progress, and any other is data. Data such as "s> text" is of the step s, and with "s>> text"
// that step begins.
func (e *Emitter) Send(first uint64, texts ...string) {
	e.t.Helper()
	o := &pb.Output{Token: e.Task.GetToken()}
	for _, text := range texts {
		it := &pb.OutputItem{Number: first, Content: &pb.OutputItem_Data{Data: []byte(text)}}
		number, message, _ := strings.Cut(text, "% ")
		if line, ok := strings.CutPrefix(text, "log "); ok {
			it.Content = &pb.OutputItem_Log{Log: line}
		} else if percent, err := strconv.ParseFloat(number, 64); err == nil && message != "" {
			it.Content = &pb.OutputItem_Progress{Progress: &pb.TaskProgress{Percent: percent, Message: message}}
		}
		if step, data, ok := strings.Cut(text, "> "); ok && it.GetData() != nil {
			it.Step, it.Begins = strings.CutSuffix(step, ">")
			it.Content = &pb.OutputItem_Data{Data: []byte(data)}
		}
		o.Items, first = append(o.Items, it), first+1
	}
	e.Frame(&pb.WorkRequest{Output: []*pb.Output{o}})
}

// Finish answers the task: with a failure, or if that is nil with the result "done".
func (e *Emitter) Finish(items uint64, f *pb.Failure) {
	e.t.Helper()
	r := &pb.TaskResult{TaskId: e.Task.GetTaskId(), Attempt: e.Task.GetAttempt(), Token: e.Task.GetToken(), OutputItems: items, Failure: f}
	if f == nil {
		r.Result = []byte("done")
	}
	e.Frame(&pb.WorkRequest{TaskResults: []*pb.TaskResult{r}})
}

// Transcript reads a call of ReadOutput as lines: "1:2 TEXT" with a text as in Emitter.Send,
// "restarted", "restarted STEP", "skipped 3", the state of the finished task such as "SUCCEEDED", and "end".
type Transcript struct {
	// Position is that of the last response.
	Position string

	t      testing.TB
	stream pb.TaskService_ReadOutputClient
	end    func()
	lines  []string
}

// ReadOutput makes the call, and returns once it is open.
func ReadOutput(t testing.TB, conn grpc.ClientConnInterface, req *pb.ReadOutputRequest) *Transcript {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(Patience, cancel).Stop()
	stream, err := pb.NewTaskServiceClient(conn).ReadOutput(ctx, req)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatalf("read the output of %s: %v", req.GetTaskId(), err)
	}
	return &Transcript{t: t, stream: stream, end: cancel}
}

// Next returns the next line. An error of the call becomes a line too.
func (r *Transcript) Next() string {
	defer time.AfterFunc(Patience, r.end).Stop()
	for len(r.lines) == 0 {
		m, err := r.stream.Recv()
		if errors.Is(err, io.EOF) {
			return "end"
		}
		if err != nil {
			return err.Error()
		}
		r.Position, r.lines = m.GetPosition(), linesOf(m)
	}
	line := r.lines[0]
	r.lines = r.lines[1:]
	return line
}

// Want checks the next lines.
func (r *Transcript) Want(lines ...string) {
	r.t.Helper()
	for _, want := range lines {
		if got := r.Next(); got != want {
			r.t.Fatalf("the output has %.200q; want %.200q", got, want)
		}
	}
}

func linesOf(m *pb.ReadOutputResponse) (lines []string) {
	if m.GetRestarted() {
		lines = append(lines, "restarted")
	}
	if n := m.GetSkipped(); n > 0 {
		lines = append(lines, fmt.Sprint("skipped ", n))
	}
	if step := m.GetRestartedStep(); step != "" {
		lines = append(lines, "restarted "+step)
	}
	for _, it := range m.GetItems() {
		text := string(it.GetData())
		if it.GetBegins() {
			text = it.GetStep() + ">> " + text
		} else if it.GetStep() != "" {
			text = it.GetStep() + "> " + text
		}
		switch c := it.GetContent().(type) {
		case *pb.OutputItem_Log:
			text = "log " + c.Log
		case *pb.OutputItem_Progress:
			text = fmt.Sprint(c.Progress.GetPercent(), "% ", c.Progress.GetMessage())
		}
		lines = append(lines, fmt.Sprintf("%d:%d %s", it.GetAttempt(), it.GetNumber(), text))
	}
	if t := m.GetTask(); t != nil {
		lines = append(lines, strings.TrimPrefix(t.GetState().String(), "TASK_STATE_"))
	}
	return lines
}
