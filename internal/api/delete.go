package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// DeleteTask implements TaskService.
func (s *Tasks) DeleteTask(ctx context.Context, req *pb.DeleteTaskRequest) (_ *pb.DeleteTaskResponse, err error) {
	defer s.confirmAnswer(ctx, s.confirmer.MarkReads(), &err)
	if err := task.CheckID(req.GetTaskId()); err != nil {
		return nil, Refuse(err)
	}
	switch err := s.delete(ctx, req.GetTaskId()); {
	case errors.Is(err, dispatch.ErrNotFinished):
		return nil, NewRefusal(codes.FailedPrecondition, reason.TaskNotFinished, "the task has no outcome, and only finished tasks are deleted; cancel it first")
	case err != nil:
		return nil, failed(ctx, s.log.log, err)
	}
	return &pb.DeleteTaskResponse{}, nil
}

func (s *Tasks) delete(ctx context.Context, id string) error {
	r, err := seen(ctx, s.backend, id)
	if err != nil {
		return err
	}
	rights := newChangeRights(s.backend)
	if err := rights.check(ctx, r, removal); err != nil {
		return err
	}
	if !r.State.Terminal() {
		return dispatch.ErrNotFinished
	}
	if !admission.From(ctx).ChangesChildren() {
		cleanUp, err := rights.cleanUps.unfinishedOf(ctx, r, time.Time{})
		if err != nil {
			return err
		}
		if cleanUp != nil {
			return NewRefusal(codes.FailedPrecondition, reason.TaskNotFinished,
				"its clean-up "+cleanUp.ID+" still needs this task; delete it when that has ended")
		}
	}
	needs, err := s.needs(ctx, []task.Record{*r}, nil)
	if err != nil {
		return err
	}
	if by := needs[id]; by != nil {
		return NewRefusal(codes.FailedPrecondition, reason.TaskNotFinished,
			"task "+by.ID+" still needs the outcome of this one; let that task succeed, or cancel and delete it first")
	}
	return s.backend.DeleteTask(ctx, r)
}

// DeleteTasks implements TaskService. It leaves out the tasks that a dependent needs, unless it deletes
// that one too.
func (s *Tasks) DeleteTasks(ctx context.Context, req *pb.DeleteTasksRequest) (_ *pb.DeleteTasksResponse, err error) {
	if !req.GetDryRun() {
		defer s.confirmAnswer(ctx, s.confirmer.MarkReads(), &err)
	}
	q, err := changeable(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	q.Among = task.FinishedStates
	countedAt := beginCount(ctx, req)
	b, needed := &bulk{}, 0
	next, leftOut, err := s.scanRemovable(ctx, q, req.GetPageToken(), func(found []task.Record) error {
		needs, err := s.needsInBulk(ctx, q, found)
		needed += len(needs)
		found = slices.DeleteFunc(found, func(r task.Record) bool { return needs[r.ID] != nil })
		if b.matched += int64(len(found)); err != nil || req.GetDryRun() {
			return err
		}
		for some := range slices.Chunk(found, maxChanging) {
			err := b.change(ctx, some, func(ctx context.Context, listed *task.Record) (bool, error) {
				err := s.backend.DeleteTask(ctx, listed)
				return err == nil, err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &pb.DeleteTasksResponse{
		Matched: b.matched, Changed: b.changed.Load(), NextPageToken: next,
		Needed: int64(needed), CleanUps: leftOut.cleanUps, Refused: leftOut.refused, CountedAt: countedAt,
	}, nil
}

// needsInBulk is needs for some tasks that a bulk delete has found. A run also stays for its unfinished clean-ups.
func (s *Tasks) needsInBulk(ctx context.Context, q task.Query, found []task.Record) (map[string]*task.Record, error) {
	others := newRemovable(s.backend, q)
	cleanUps := &others.rights.cleanUps
	isDeletedToo := func(r *task.Record) bool { // false if a read fails, so that less is deleted
		if !s.selects(ctx, &q, r) {
			return false
		}
		accepted, _ := others.accepts(ctx, r)
		cleanUp, err := cleanUps.unfinishedOf(ctx, r, q.CountedAt)
		return accepted && cleanUp == nil && err == nil
	}
	needs, err := s.needs(ctx, found, isDeletedToo)
	if err != nil {
		return nil, err
	}
	if !q.CountedAt.IsZero() { // the dry run has left out what these tasks needed then
		ended, err := s.backend.Waiters(ctx, found, q.FinishedAfterCount)
		if err != nil {
			return nil, err
		}
		maps.Copy(needs, ended)
	}
	for i := range found {
		cleanUp, err := cleanUps.unfinishedOf(ctx, &found[i], q.CountedAt)
		if err != nil {
			return nil, err
		}
		if cleanUp != nil {
			needs[found[i].ID] = cleanUp
		}
	}
	return needs, nil
}

// selects reports whether a query is known to select a dependent or a parent.
func (s *Tasks) selects(ctx context.Context, q *task.Query, r *task.Record) bool {
	if q.After != "" && (r.After() == nil || !slices.Contains(r.After().IDs, q.After)) {
		return false
	}
	if q.Unhandled && q.Matches(r) {
		unhandled, err := newFailedRelatives(s.backend, q).unhandled(ctx, []task.Record{*r})
		if err != nil || len(unhandled) == 0 {
			return false
		}
	}
	if q.Worker == "" && len(q.Metadata) == 0 {
		return q.Matches(r)
	}
	whole, err := s.backend.Task(ctx, r.ID)
	return err == nil && q.Matches(whole) && q.MatchesMetadata(whole.Metadata)
}
