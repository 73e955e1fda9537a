package api

import (
	"context"
	"fmt"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

func explainSuspension(r *task.Record) string {
	switch wakes := r.Due.Before(r.Deadline); {
	case r.AwaitsChildren() && wakes:
		return fmt.Sprintf("It holds no slot, and continues at %s at the latest.", clock(r.Due))
	case r.AwaitsChildren():
		return fmt.Sprintf("It holds no slot, and expires at %s.", clock(r.Deadline))
	case wakes:
		return fmt.Sprintf("It sleeps until %s, and holds no slot.", clock(r.Due))
	}
	return fmt.Sprintf("It sleeps for longer than its time to live, so it expires at %s.", clock(r.Deadline))
}

// awaited returns the dependencies or children for which a task waits, or nil.
func (s *Tasks) awaited(ctx context.Context, r *task.Record) (*pb.Waiting, error) {
	if r.Waiting() {
		_, waiting, err := s.dependencies(ctx, r)
		return waiting, err
	}
	if !r.AwaitsChildren() {
		return nil, nil
	}
	saves, err := s.backend.StoredSaves(ctx, task.SaveNotes(r.ID))
	if err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	if open := saves.Awaited(); len(open) > 0 { // the notes may be a write behind or ahead of the record
		return &pb.Waiting{Open: int32(len(open)), TaskIds: open[:min(len(open), maxNamedOpen)]}, nil
	}
	return nil, nil
}
