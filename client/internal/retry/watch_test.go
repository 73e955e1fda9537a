package retry

import (
	"context"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// expiringWatch sends one response, and from then on refuses the token.
type expiringWatch struct {
	pb.TaskServiceClient
	grpc.ClientStream
	calls, reads int
}

func (w *expiringWatch) WatchTasks(context.Context, *pb.WatchTasksRequest, ...grpc.CallOption) (pb.TaskService_WatchTasksClient, error) {
	w.calls++
	return w, nil
}

func (w *expiringWatch) Recv() (*pb.WatchTasksResponse, error) {
	if w.reads++; w.reads == 1 {
		return &pb.WatchTasksResponse{Seq: 1}, nil
	}
	s, _ := status.New(codes.Unauthenticated, "expired").WithDetails(&errdetails.ErrorInfo{Domain: "reparto", Reason: "TOKEN_EXPIRED"})
	return nil, s.Err()
}

func TestWatch_TokenExpires_TriesOnceMore(t *testing.T) {
	var w expiringWatch
	var last error
	for _, err := range Watch(t.Context(), &w, &pb.WatchTasksRequest{All: true}, func(error) {}) {
		last = err
	}
	if w.calls != 2 || status.Code(last) != codes.Unauthenticated {
		t.Errorf("%d calls, then %v; want 2, then the refusal", w.calls, last)
	}
}
