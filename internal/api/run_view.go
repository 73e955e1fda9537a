package api

import (
	"context"
	"errors"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// describeRun sets what a record says about its task's part in a run.
func describeRun(to *pb.Task, r *task.Record) {
	to.HasSaves = r.HasSaves
	if p := r.Parent(); p != nil {
		to.ParentId, to.ChildName, to.Detached = p.ID, p.Name, p.Detached
	}
}

// addChildren counts the stored children of a task by their states.
func (s *Tasks) addChildren(ctx context.Context, t *pb.Task, r *task.Record) error {
	var counts [task.Expired + 1]int32
	for q, more := (task.Query{Parent: r.ID, ParentTask: r, Limit: maxPage}), r.HasSaves; more; more = q.Before != "" {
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
