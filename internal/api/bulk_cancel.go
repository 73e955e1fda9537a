package api

import (
	"context"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// CancelTasks implements TaskService. No selected task may start because another has ended. So the
// first call holds all that wait for other tasks or in a line, and running tasks, whose end frees a
// slot, are left to the end of the last call.
func (s *Tasks) CancelTasks(ctx context.Context, req *pb.CancelTasksRequest) (*pb.CancelTasksResponse, error) {
	q, err := changeable(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	q.Among = task.UnfinishedStates
	first, dry := req.GetPageToken() == "", req.GetDryRun()
	var found []task.Record // all are listed before any is cancelled, since that changes the states of others
	next, err := s.scan(ctx, q, req.GetPageToken(), everyTask, func(some []task.Record) error {
		found = append(found, some...)
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case dry:
		return &pb.CancelTasksResponse{Matched: int64(len(found)), NextPageToken: next}, nil
	}
	b, paged := &bulk{}, !first || next != ""
	if first {
		if err := s.hold(ctx, found); err != nil {
			return nil, failed(ctx, s.log.log, err)
		}
	}
	if first && paged {
		scheduled := q // the index spares it a backlog of queued tasks
		scheduled.Among = 1 << task.Scheduled
		if err := s.scanAll(ctx, scheduled, next, func(some []task.Record) error { return s.hold(ctx, some) }); err != nil {
			return nil, err
		}
	}
	secondPass := paged && q.State == task.None
	if secondPass {
		found = slices.DeleteFunc(found, func(r task.Record) bool { return r.State == task.Running })
	}
	if err := s.cancelListed(ctx, b, found); err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	if secondPass && next == "" {
		err = s.scanAll(ctx, q, "", func(some []task.Record) error {
			// The cancellations have stored callbacks, which must run.
			return s.cancelListed(ctx, b, slices.DeleteFunc(some, func(r task.Record) bool { return task.IsCallbackID(r.ID) && r.State != task.Running }))
		})
	}
	if err != nil {
		return nil, err
	}
	return &pb.CancelTasksResponse{Matched: b.matched, Changed: b.changed.Load(), NextPageToken: next}, nil
}

// scanAll is like scan, but continues to the last task.
func (s *Tasks) scanAll(ctx context.Context, q task.Query, token string, use func([]task.Record) error) (err error) {
	for {
		if token, err = s.scan(ctx, q, token, everyTask, use); token == "" || err != nil {
			return err
		}
	}
}

// hold holds those of the tasks that the end of another could release. Under keep-latest, such a task
// is SCHEDULED although it is due.
func (s *Tasks) hold(ctx context.Context, tasks []task.Record) error {
	var waiting []task.Record
	for i := range tasks {
		r := &tasks[i]
		forItsKey := r.State == task.Scheduled && (time.Until(r.Due) < clockSkew || s.backend.LineKind(r.Function) != task.NoLine)
		if r.Waiting() || r.AwaitsChildren() || forItsKey {
			waiting = append(waiting, *r)
		}
	}
	for some := range slices.Chunk(waiting, maxPage) {
		if err := s.backend.HoldTasks(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

// cancelListed cancels tasks, the running ones last.
func (s *Tasks) cancelListed(ctx context.Context, b *bulk, tasks []task.Record) error {
	b.matched += int64(len(tasks))
	for _, running := range [...]bool{false, true} {
		part := slices.DeleteFunc(slices.Clone(tasks), func(r task.Record) bool { return (r.State == task.Running) != running })
		for some := range slices.Chunk(part, maxChanging) {
			err := b.change(ctx, some, func(ctx context.Context, listed *task.Record) (bool, error) {
				r, err := s.backend.CancelTask(ctx, listed.ID)
				return err == nil && r.State == task.Cancelled, err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}
