package api

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/loop"
)

// bulkRequest is a request that changes or counts the tasks of a filter.
type bulkRequest interface {
	GetFilter() *pb.TaskFilter
	GetDryRun() bool
	GetPageToken() string
}

// beginCount returns counted_at for the response to a request, or nil unless that is the first of a dry run. The
// caller must list the tasks afterwards.
//
// JavaScript's dates have whole milliseconds. Rounding down would leave out a task that has just changed, so
// beginCount waits for the next millisecond.
func beginCount(ctx context.Context, req bulkRequest) *timestamppb.Timestamp {
	if !req.GetDryRun() || req.GetPageToken() != "" {
		return nil
	}
	if earlier := req.GetFilter().GetCountedAt(); earlier != nil {
		return earlier
	}
	at := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
	loop.Sleep(ctx, time.Until(at))
	return timestamppb.New(at)
}
