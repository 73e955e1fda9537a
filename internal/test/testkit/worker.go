package testkit

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// Register registers a worker that the test plays itself: the test reads its tasks from
// the stream, and answers them there or not at all. Register returns after the balancer
// has accepted the worker. The stream ends with the context.
func Register(ctx context.Context, t testing.TB, conn grpc.ClientConnInterface, r *pb.Register) (pb.WorkerService_WorkClient, *pb.Ack) {
	t.Helper()
	stream, err := pb.NewWorkerServiceClient(conn).Work(ctx)
	if err != nil {
		t.Fatalf("register worker %s: %v", r.WorkerId, err)
	}
	_ = stream.Send(&pb.WorkRequest{Register: r}) // Recv returns the reason if it fails
	first, err := stream.Recv()
	if err != nil {
		t.Fatalf("register worker %s: %v", r.WorkerId, err)
	}
	if first.Ack == nil {
		t.Fatalf("register worker %s: the first frame is %v, want an ack", r.WorkerId, first)
	}
	return stream, first.Ack
}
