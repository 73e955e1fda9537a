package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/explain"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// describeRun sets what a record says about its task's part in a run.
func describeRun(to *pb.Task, r *task.Record) {
	to.HasSaves, to.StepBackoff = r.HasSaves, r.InStepBackoff()
	to.Submitted = r.Durable != nil && r.Durable.Submitted
	if p := r.Parent(); p != nil {
		to.ParentId, to.ChildName, to.Detached = p.ID, p.Name, p.Detached
		to.CleanUp = p.CleanUp
	}
	to.UnreadSignals = r.Run().Inbox.Unread
	to.BegunAgain, to.BeginAgainTime = int64(r.Run().Life.Number), moment(r.Run().Life.Began)
	if r.AwaitsChildren() {
		to.Waiting = &pb.Waiting{Open: int32(r.Run().Awaited)}
	}
}

// withPresentPayload returns a task with the payload that it has now, which its record may lack. End users get
// the payload that they have sent, since a later one is the handler's own state.
func withPresentPayload(ctx context.Context, backend TaskBackend, r *task.Record) (*task.Record, error) {
	if r.Run().Life.Number == 0 {
		return withQuestion(ctx, backend, r)
	}
	if admission.From(ctx).IsEndUser() {
		return r, nil
	}
	saves, err := backend.StoredSaves(ctx, task.PayloadNotes(r.ID), 0)
	if err != nil || saves.Payload == nil { // the record may be a write ahead
		return r, err
	}
	later := *r
	later.Payload, later.Blob = saves.Payload, nil
	later.Metadata = r.Run().Life.Metadata(r.Metadata)
	return &later, nil
}

// completeRun gives t what GetTask reports of a handler's saves and of its signals.
func (s *Tasks) completeRun(ctx context.Context, t *pb.Task, r *task.Record, req *pb.GetTaskRequest) (err error) {
	if !r.HasSaves && r.Run().Inbox.Signals == 0 && r.Run().Failures.Events == 0 {
		return nil
	}
	if t.AwaitedSignals, err = s.awaitedSignals(ctx, r); err != nil {
		return err
	}
	if err := s.addChildren(ctx, t, r); err != nil || !req.GetSteps() && !r.AwaitsChildren() {
		return err
	}
	q, valueBytes := task.SaveNotes(r.ID), 0
	if !r.AwaitsChildren() {
		q.From = task.StepNotes(r.ID, 0, 0).From // without the outcomes
	}
	who := admission.From(ctx)
	wantsValues := req.GetSteps() && req.GetView() == pb.TaskView_TASK_VIEW_FULL
	maySeeSome := who.SeesSteps() || r.Run().Inbox.Signals > 0
	if wantsValues && maySeeSome {
		valueBytes = s.limits.MaxPayload
	}
	var saves *task.Saves
	if valueBytes > 0 && req.GetValueOf() != "" {
		saves, err = s.readWithValueOf(ctx, q, req.GetValueOf())
	} else {
		saves, err = s.backend.StoredSaves(ctx, q, valueBytes)
	}
	if err != nil {
		return failed(ctx, s.log.log, err)
	}
	if r.AwaitsChildren() { // the notes may be a write behind or ahead of the record
		open := saves.Awaited()
		t.Waiting = &pb.Waiting{Open: int32(cmp.Or(len(open), r.Run().Awaited)), TaskIds: open[:min(len(open), maxNamedOpen)]}
	}
	if req.GetSteps() {
		t.Steps, t.Signals = stepViews(saves.Steps), signalViews(saves)
		if !who.SeesSteps() {
			keepValuesSentBy(t, who.Sender())
		}
		if t.FailedSteps, err = s.failedSteps(ctx, r, saves.Steps); err != nil {
			return failed(ctx, s.log.log, err)
		}
	}
	return nil
}

// keepValuesSentBy removes the values of all steps, and of the signals of other senders. A chat's page needs its own
// signals to show the messages that still wait.
func keepValuesSentBy(t *pb.Task, sender string) {
	for _, step := range t.GetSteps() {
		step.Value = nil
	}
	for _, signal := range t.GetSignals() {
		if signal.GetSentBy() != sender {
			signal.Value = nil
		}
	}
}

func stepViews(steps []task.Step) (all []*pb.TaskStep) {
	for _, s := range steps {
		if s.Kind.StartsTask() {
			continue
		}
		to := &pb.TaskStep{
			Name: s.Name, Kind: pb.StepKind(s.Kind), Attempt: s.Attempt,
			StartTime: moment(s.Ended.Add(-s.Took)), EndTime: moment(s.Ended),
		}
		if s.Kind.HasUserValue() {
			to.Value, to.ValueBytes = s.Value, int64(len(s.Value)+s.Dropped)
		}
		all = append(all, to)
	}
	return all
}

// addChildren counts the stored children of a task by their states.
func (s *Tasks) addChildren(ctx context.Context, t *pb.Task, r *task.Record) error {
	var counts [task.Expired + 1]int32
	for q, more := (task.Query{Parent: r.ID, ParentTask: r, Limit: maxPage}), true; more; more = q.Before != "" {
		page, next, err := s.backend.ListTasks(ctx, q)
		if err != nil {
			return failed(ctx, s.log.log, err)
		}
		for i := range page {
			counts[page[i].State]++
		}
		q.Before = next
	}
	for state, n := range counts {
		if n > 0 {
			t.Children = append(t.Children, &pb.StateCount{State: pb.TaskState(state), Tasks: n})
		}
	}
	return nil
}

// findParent sets the ParentTask of a query, if the caller can see one.
func (s *Tasks) findParent(ctx context.Context, q *task.Query) (err error) {
	if q.Parent == "" {
		return nil
	}
	if q.ParentTask, err = seen(ctx, s.backend, q.Parent); err != nil && !errors.Is(err, dispatch.ErrTaskNotFound) {
		return failed(ctx, s.log.log, err)
	}
	return nil
}

// runningStepLimit is how long GetTask waits for the balancer that holds a task to name its step.
const runningStepLimit = time.Second

// runningStep returns the step that a task's handler is in. It returns nil if there is none, or if the task's
// balancer does not answer: GetTask must not depend on that one.
func (s *Tasks) runningStep(ctx context.Context, r *task.Record) *pb.StepTry {
	if r.State != task.Running || !r.HasSaves && !r.Run().ReportsSteps {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runningStepLimit)
	defer cancel()
	x, err := s.backend.ExplainTask(ctx, r.ID)
	if err != nil || x.Record.Owner != r.Owner || x.Attempt != r.LastAttempt().Number {
		return nil
	}
	return explain.StepTryToWire(visibleTry(ctx, x.Step))
}

// visibleTry returns what the caller may see of a step's try.
func visibleTry(ctx context.Context, try task.StepTry) task.StepTry {
	if admission.From(ctx).IsEndUser() {
		try.LastError = ""
	}
	return try
}
