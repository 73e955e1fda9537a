package api

import (
	"context"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// CreateCheckpoint copies the store while the balancer is running.
func (s *Admin) CreateCheckpoint(ctx context.Context, _ *pb.CreateCheckpointRequest) (*pb.CreateCheckpointResponse, error) {
	if s.opt.Checkpoint == nil {
		return nil, &refusal{
			code: codes.FailedPrecondition, reason: string(reason.NoCheckpoints),
			message: "durable tasks are in memory, where there is nothing to copy: start the balancer with --store file:DIRECTORY",
		}
	}
	directory, err := s.opt.Checkpoint(ctx)
	if err == nil {
		s.log.log.InfoContext(ctx, "made a checkpoint of the store", "directory", directory)
		return &pb.CreateCheckpointResponse{Directory: directory}, nil
	}
	if ctx.Err() != nil {
		return nil, failed(ctx, s.log.log, ctx.Err())
	}
	s.log.log.WarnContext(ctx, "no checkpoint was made", "error", err)
	return nil, &refusal{code: codes.FailedPrecondition, reason: string(reason.CheckpointFailed), message: err.Error()}
}
