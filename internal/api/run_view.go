package api

import (
	"cmp"
	"context"
	"errors"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// describeRun sets what a record says about its task's part in a run.
func describeRun(to *pb.Task, r *task.Record) {
	to.HasSaves = r.HasSaves
	if p := r.Parent(); p != nil {
		to.ParentId, to.ChildName, to.Detached = p.ID, p.Name, p.Detached
	}
	if r.AwaitsChildren() {
		to.Waiting = &pb.Waiting{Open: int32(r.Run().Awaited)}
	}
}

// completeRun gives t what GetTask reports of a handler's saves.
func (s *Tasks) completeRun(ctx context.Context, t *pb.Task, r *task.Record, req *pb.GetTaskRequest) error {
	if !r.HasSaves {
		return nil
	}
	if err := s.addChildren(ctx, t, r); err != nil || !req.GetSteps() && !r.AwaitsChildren() {
		return err
	}
	q := task.StepNotes(r.ID)
	if r.AwaitsChildren() {
		q = task.SaveNotes(r.ID)
	}
	saves, err := s.backend.StoredSaves(ctx, q)
	if err != nil {
		return failed(ctx, s.log.log, err)
	}
	if r.AwaitsChildren() { // the notes may be a write behind or ahead of the record
		open := saves.Awaited()
		t.Waiting = &pb.Waiting{Open: int32(cmp.Or(len(open), r.Run().Awaited)), TaskIds: open[:min(len(open), maxNamedOpen)]}
	}
	if req.GetSteps() {
		t.Steps = stepViews(saves.Steps, req.GetView() == pb.TaskView_TASK_VIEW_FULL && admission.From(ctx).SeesSteps())
	}
	return nil
}

func stepViews(steps []task.Step, values bool) (all []*pb.TaskStep) {
	for _, s := range steps {
		if s.Kind == task.ChildStep {
			continue
		}
		to := &pb.TaskStep{
			Name: s.Name, Kind: pb.StepKind(s.Kind), Attempt: s.Attempt,
			StartTime: moment(s.Ended.Add(-s.Took)), EndTime: moment(s.Ended), ValueBytes: int64(len(s.Value)),
		}
		if values {
			to.Value = s.Value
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
