package api_test

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

func TestCreateCheckpoint_ReturnsDirectoryOrReason(t *testing.T) {
	var fails error
	h := serve(t, dispatch.Options{}, api.Options{Checkpoint: func(context.Context) (string, error) { return "/data/checkpoints/1", fails }})
	resp, err := h.admin.CreateCheckpoint(h.ctx, &pb.CreateCheckpointRequest{})
	if err != nil || resp.GetDirectory() != "/data/checkpoints/1" {
		t.Errorf("got %v, %v", resp, err)
	}
	fails = errors.New("the disk is full")
	_, err = h.admin.CreateCheckpoint(h.ctx, &pb.CreateCheckpointRequest{})
	wants(t, err, refused{codes.FailedPrecondition, "CHECKPOINT_FAILED", "", false})
}

func TestCreateCheckpoint_StoreInMemory_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	_, err := h.admin.CreateCheckpoint(h.ctx, &pb.CreateCheckpointRequest{})
	wants(t, err, refused{codes.FailedPrecondition, "NO_CHECKPOINTS", "", false})
}
