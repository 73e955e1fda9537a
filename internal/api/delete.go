package api

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// DeleteTask implements TaskService.
func (s *Tasks) DeleteTask(ctx context.Context, req *pb.DeleteTaskRequest) (*pb.DeleteTaskResponse, error) {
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
	if err := admission.From(ctx).MayChange(r.Owner); err != nil {
		return err
	}
	if !r.State.Terminal() {
		return dispatch.ErrNotFinished
	}
	return s.backend.DeleteTask(ctx, r)
}
