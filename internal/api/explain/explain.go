// Package explain says in sentences why a task is in its state, and what would move it on.
package explain

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/text/timespan"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/remedy"
)

// Backend reads tasks; see dispatch.Dispatcher.
type Backend interface {
	ExplainTask(ctx context.Context, id string) (*dispatch.Explanation, error)
	ListTasks(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
	StoredSaves(ctx context.Context, q task.NoteQuery, valueBytes int) (*task.Saves, error)
	History(ctx context.Context, r *task.Record, limits task.RetryLimits) (*task.History, error)
}

// Explainer explains tasks to one caller. Only Nodes may be nil.
type Explainer struct {
	Backend Backend
	// Failed converts an error of the Backend to that of the call.
	Failed func(error) error
	// HasBlobs says that the balancer has a blob store.
	HasBlobs bool

	// Sees reports whether the caller may know of a task. With SeesAll, it may know of those of all owners.
	Sees    func(*task.Record) bool
	SeesAll bool
	// SeesStepErrors says that the caller may see the errors of steps, and repeat failed steps.
	SeesStepErrors bool
	RetryLimits    task.RetryLimits

	// WhyNot returns why a task has not succeeded, or nil.
	WhyNot func(*task.Record) *pb.Failure
	// Awaited returns the dependencies or children for which a task waits, or nil.
	Awaited        func(context.Context, *task.Record) (*pb.Waiting, error)
	AwaitedSignals func(context.Context, *task.Record) ([]string, error)

	// Nodes lists the balancers that share the store, and Offering those that have a worker for a function.
	Nodes    func() []dispatch.NodeInfo
	Offering func(ctx context.Context, function string) []string
}

// Explain returns all fields of the response but Cause.
func (s *Explainer) Explain(ctx context.Context, x *dispatch.Explanation) (*pb.ExplainTaskResponse, error) {
	resp := explanationToWire(x, s.WhyNot(x.Record))
	s.explainStep(ctx, resp, x)
	if h := x.SlotHolder; h.Slots > 0 && s.SeesAll { // the function may be another owner's
		resp.Explanation += fmt.Sprintf(" Tasks of %s hold %d of the slots, the oldest for %s.",
			h.Function, h.Slots, timespan.Rounded(h.Longest))
	}
	if x.Overdue {
		resp.Explanation += " The attempt's time has run out, and the task waits for its handler to return: " +
			problem.HungCure + "."
	} else if len(x.StuckAt) > 0 {
		resp.Explanation += fmt.Sprintf(" The handler of an attempt that has ended has not returned, and still occupies a slot at worker %s.", strings.Join(x.StuckAt, ", "))
	}
	resp.Explanation += s.explainKeptReplay(ctx, x.Record)
	resp.Explanation += explainFailing(x.Failing)
	for _, stall := range x.Stalls {
		resp.Explanation += fmt.Sprintf(" The balancer has been stalled for %s: %s. Remedy: %s.", timespan.Rounded(stall.For), strings.ToValidUTF8(stall.Problem, "\uFFFD"), stall.Remedy)
	}
	resp.Explanation += s.explainScope(ctx, x)
	if err := s.explainAfter(ctx, resp, x.Record); err != nil {
		return nil, err
	}
	if err := s.explainRun(ctx, resp, x.Record); err != nil {
		return nil, err
	}
	explainSchedule(resp)
	if x.Record.Blob != nil && !s.HasBlobs && !x.Record.State.Terminal() {
		resp.Explanation += remedy.Fit(
			" Its payload is in a blob store, and this balancer was started without one: start it with --blobs.")
	}
	return resp, nil
}

func explanationToWire(x *dispatch.Explanation, why *pb.Failure) *pb.ExplainTaskResponse {
	r := x.Record
	to := &pb.ExplainTaskResponse{TaskId: r.ID, State: pb.TaskState(r.State), Explanation: State(x, why), Stuck: len(x.StuckAt) > 0}
	waits := x.Waits()
	if r.InStepBackoff() && waits.Has(task.WaitSleep) {
		waits |= task.WaitBackoff
	}
	to.WaitsFor = waits.Names()
	if r.State.Terminal() || x.Holder != "" || x.Unread {
		return to
	}
	to.Workers, to.Slots, to.FreeSlots, to.Paused = int32(x.Workers), int32(x.Slots), int32(x.FreeSlots), x.Paused
	to.Position, to.WorkerId, to.Attempt = int64(x.Position), x.WorkerID, int32(x.Attempt)
	to.Limited, to.StuckSlots, to.WorkersWithoutInputs = limited(x), int32(x.StuckSlots), int32(x.NoInputs)
	switch {
	case x.Line.Ahead > 0:
		to.BehindTaskId, to.Position = x.Line.ID, int64(x.Line.Ahead)
	case waits.Has(task.WaitDependencies):
		to.RunAt = convert.Timestamp(r.Durable.RunAt)
	case waits.Has(task.WaitSleep) && r.NeverDue(): // it expires first
	case waits.Has(task.TimedWaits):
		to.RunAt = convert.Timestamp(r.Due)
	}
	if r.State == task.Running && !x.Awaited {
		to.RunningFor = durationpb.New(x.Running)
		if x.LastHeard >= 0 {
			to.LastHeardAgo = durationpb.New(x.LastHeard)
		}
	}
	return to
}

// explainSchedule names the schedule that has enqueued a task, if there is one.
func explainSchedule(to *pb.ExplainTaskResponse) {
	id, at, ok := schedule.OfTask(to.GetTaskId())
	if !ok {
		return
	}
	cause := "its tick"
	if to.GetTaskId() != id+"@"+at.Format(time.RFC3339) {
		cause = "a trigger"
	}
	to.ScheduleId, to.ScheduledTime = id, convert.Timestamp(at)
	to.Explanation += fmt.Sprintf(" The schedule %s enqueued it for %s at %s.", id, cause, clock(at))
}
