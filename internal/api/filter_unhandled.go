package api

import (
	"context"
	"maps"
	"slices"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/survey"
	"reparto/internal/core/task"
)

// failedRelatives applies TaskFilter.unhandled, which no store can do, since it depends on other tasks. It remembers
// the tasks that it has read, so a call that deletes a parent still selects the children on its later pages.
type failedRelatives struct {
	backend TaskBackend
	ended   survey.Ended
	// isRead has the IDs of the tasks that were looked up, and hasChildrenRead those whose children were.
	isRead, hasChildrenRead map[string]bool
}

// newFailedRelatives returns nil unless q needs it.
func newFailedRelatives(backend TaskBackend, q *task.Query) *failedRelatives {
	if !q.Unhandled {
		return nil
	}
	return &failedRelatives{backend, survey.NewEnded(nil), map[string]bool{}, map[string]bool{}}
}

// list is like TaskBackend.ListTasks, but leaves out the tasks whose failures were handled.
func (f *failedRelatives) list(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	limit := q.Limit
	q.Limit = maxPage // most may be left out
	page, next, err = f.backend.ListTasks(ctx, q)
	if err == nil {
		page, err = f.unhandled(ctx, page)
	}
	if len(page) > limit {
		page, next = page[:limit], q.Order.Position(&page[limit-1])
	}
	return page, next, err
}

// unhandled filters failed tasks in place, and returns those whose failures were not handled.
func (f *failedRelatives) unhandled(ctx context.Context, tasks []task.Record) ([]task.Record, error) {
	for generation := tasks; len(generation) > 0; {
		parents, err := f.backend.ListedTasks(ctx, f.add(ctx, generation))
		if err != nil {
			return nil, err
		}
		generation = slices.DeleteFunc(parents, func(r task.Record) bool { return !passesOnFailure(&r) })
	}
	kept := tasks[:0]
	for i := range tasks {
		t := relativeToWire(&tasks[i])
		if t.GetManual() && !f.ended.Handled(t) {
			if err := f.readChildren(ctx, t.GetParentId()); err != nil {
				return nil, err
			}
		}
		if !f.ended.Handled(t) {
			kept = append(kept, tasks[i])
		}
	}
	return kept, nil
}

// add remembers those of the tasks that the caller may see. It returns the IDs of their parents that must be read.
func (f *failedRelatives) add(ctx context.Context, tasks []task.Record) []string {
	parents := map[string]bool{}
	for i := range tasks {
		r := &tasks[i]
		if !seesTask(admission.From(ctx), r) {
			continue
		}
		if passesOnFailure(r) {
			f.isRead[r.ID] = true
			f.ended.Add(relativeToWire(r))
		}
		if p := r.Parent(); p != nil && !p.Detached {
			parents[p.ID] = true
		}
	}
	maps.DeleteFunc(parents, func(id string, _ bool) bool { return f.isRead[id] })
	maps.Copy(f.isRead, parents)
	return slices.Collect(maps.Keys(parents))
}

// readChildren reads the failed and expired children of a task once. They show whether it went on after a rejection.
func (f *failedRelatives) readChildren(ctx context.Context, parent string) error {
	if parent == "" || f.hasChildrenRead[parent] {
		return nil
	}
	f.hasChildrenRead[parent] = true
	q := task.Query{Parent: parent, Among: 1<<task.Failed | 1<<task.Expired, Limit: maxPage}
	for {
		page, next, err := f.backend.ListTasks(ctx, q)
		for i := range page {
			f.ended.Add(relativeToWire(&page[i]))
		}
		if err != nil || next == "" {
			return err
		}
		q.Before = next
	}
}

func passesOnFailure(r *task.Record) bool {
	return r.State == task.Failed && r.Reason() == string(reason.DependencyFailed)
}

// relativeToWire returns the fields of a task that survey.Ended reads.
func relativeToWire(r *task.Record) *pb.Task {
	t := &pb.Task{
		TaskId: r.ID, Manual: r.Manual(), EnqueueTime: moment(r.Enqueued), FinishTime: moment(r.Finished),
		Failure: &pb.Failure{Reason: r.Reason()},
	}
	if p := r.Parent(); p != nil {
		t.ParentId, t.Detached = p.ID, p.Detached
	}
	return t
}
