package client

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc/codes"

	"reparto/client/internal/retry"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/optional"
)

// OutputKind is the kind of an OutputItem.
type OutputKind string

// The kinds. A handler sends the first three, and OutputOptions.Kinds selects among these.
const (
	OutputData     OutputKind = "data"
	OutputLog      OutputKind = "log"
	OutputProgress OutputKind = "progress"
	// OutputNotice has no content, only Restarted, RestartedStep or Skipped.
	OutputNotice OutputKind = "notice"
	// OutputEnd is the last item of a task that has its outcome.
	OutputEnd OutputKind = "end"
)

// OutputOptions select the output of a task. The zero value selects all that is kept by now.
type OutputOptions struct {
	// After is the Position of the last item that the program has handled. Empty: from the start.
	After string
	// Kinds are the kinds to read. Empty: all that the caller may see.
	Kinds []OutputKind
	// Follow waits for further items until the task has its outcome.
	Follow bool
}

// OutputItem is one item of a task's output.
type OutputItem struct {
	Kind OutputKind
	// Position is for OutputOptions.After.
	Position string
	// Attempt is the attempt that sent the content; 0 for OutputNotice and OutputEnd.
	Attempt int
	// Data, Line or Progress is the content, depending on Kind.
	Data     []byte
	Line     string
	Progress Progress
	// Step is the innermost step whose function has sent Data; empty outside steps.
	Step string
	// Task is the task with its outcome, for OutputEnd. A large result needs Wait.
	Task *TaskInfo
	// Restarted means that another attempt begins here: discard what was built from earlier items.
	Restarted bool
	// RestartedStep, unless empty, is a step that runs again from here: discard what was built from the earlier
	// items with this Step.
	RestartedStep string
	// Skipped is how many items, of any kind, are missing before this one: they were dropped, or
	// are older than what the task keeps.
	Skipped uint64
}

// Progress is how far a running task is.
type Progress struct {
	Percent float64 `json:"percent"` // 0 to 100
	Message string  `json:"message"`
}

// Output yields the data, log lines and progress that the handlers of an enqueued task have sent;
// see worker.Emit. It also works after the outcome, for as long as the task is kept. A task that
// has failed is no error here: see the Task of the last item.
//
// If the connection breaks or the balancer restarts, Output continues where it was, and only ctx
// limits that. No item comes twice. An error is an *Error and ends the loop: its reason is
// TASK_NOT_FOUND if there is no such task.
func (c *Client) Output(ctx context.Context, id string, options ...OutputOptions) iter.Seq2[OutputItem, error] {
	o := optional.Merge(options)
	return func(yield func(OutputItem, error) bool) {
		req, err := o.request(id)
		if c.isClosed() {
			err = c.errClosed(id)
		}
		if err != nil {
			yield(OutputItem{}, err)
			return
		}
		reading, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.life, cancel)()
		err = retry.Output(reading, c.tasks, req, func(m *pb.ReadOutputResponse) bool { return yieldItems(m, yield) }, func(err error) {
			c.opt.log.Info("output broke: going on", "address", c.target, "task_id", id, "error", err)
		})
		if err != nil {
			yield(OutputItem{}, c.callError(ctx, id, explainUnknownMethod(c.target, pb.TaskService_ReadOutput_FullMethodName, err)))
		}
	}
}

var outputKinds = map[OutputKind]pb.OutputKind{
	OutputData: pb.OutputKind_OUTPUT_KIND_DATA, OutputLog: pb.OutputKind_OUTPUT_KIND_LOG, OutputProgress: pb.OutputKind_OUTPUT_KIND_PROGRESS,
}

func (o OutputOptions) request(id string) (*pb.ReadOutputRequest, error) {
	req := &pb.ReadOutputRequest{TaskId: id, After: o.After, Follow: o.Follow}
	for _, name := range o.Kinds {
		kind, ok := outputKinds[name]
		if !ok {
			return nil, &Error{
				Code: codes.InvalidArgument, Reason: string(reason.Options), TaskID: id,
				Message: fmt.Sprintf("invalid kind of output %q: give data, log or progress", name),
			}
		}
		req.Kinds = append(req.Kinds, kind)
	}
	return req, nil
}

// yieldItems yields the items of a response, and reports whether the loop goes on.
func yieldItems(m *pb.ReadOutputResponse, yield func(OutputItem, error) bool) bool {
	next := OutputItem{Restarted: m.GetRestarted(), RestartedStep: m.GetRestartedStep(), Skipped: m.GetSkipped()}
	for _, item := range m.GetItems() {
		switch content := item.GetContent().(type) {
		case *pb.OutputItem_Data:
			next.Kind, next.Data, next.Step = OutputData, content.Data, item.GetStep()
		case *pb.OutputItem_Log:
			next.Kind, next.Line = OutputLog, content.Log
		case *pb.OutputItem_Progress:
			next.Kind, next.Progress = OutputProgress, *progressOf(content.Progress)
		default: // a kind of a later version
			continue
		}
		next.Attempt, next.Position = int(item.GetAttempt()), fmt.Sprintf("%d:%d", item.GetAttempt(), item.GetNumber())
		if !yield(next, nil) {
			return false
		}
		next = OutputItem{}
	}
	next.Kind, next.Position = OutputNotice, m.GetPosition()
	if t := m.GetTask(); t != nil {
		next.Kind, next.Task = OutputEnd, new(infoOf(t))
	} else if !next.Restarted && next.RestartedStep == "" && next.Skipped == 0 {
		return true
	}
	return yield(next, nil)
}

func progressOf(p *pb.TaskProgress) *Progress {
	if p == nil {
		return nil
	}
	return &Progress{Percent: p.GetPercent(), Message: p.GetMessage()}
}
