package grpcport

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// preventRepeat sends the response's headers at once if a repeat of the admitted request would have a second effect.
// If a balancer dies before its headers, HAProxy resets the call with REFUSED_STREAM. That means "not processed", so
// the client's gRPC library repeats the call by itself. After the headers, gRPC repeats nothing.
//
// The headers also turn off a client's retry policy. A draining balancer therefore leaves them out: it refuses new
// tasks, and the policy may take those to another balancer.
func (l *lifecycle) preventRepeat(ctx context.Context, request any) {
	if repeatHasEffect(request) && !isClosed(l.draining) {
		_ = grpc.SendHeader(ctx, nil) // fails if the client has left
	}
}

// repeatHasEffect reports whether a second balancer would run a task, or deliver a signal, again for the same request.
// The methods of workers are missing, because their headers are those of the worker's response.
func repeatHasEffect(request any) bool {
	switch r := request.(type) {
	case *pb.SubmitRequest: // also with an ID, which only its own balancer knows
		return true
	case *pb.EnqueueRequest:
		return slices.ContainsFunc(r.GetTasks(), func(t *pb.EnqueueTask) bool { return t.GetTaskId() == "" })
	case *pb.RunTaskRequest:
		return r.GetTask().GetTaskId() == ""
	case *pb.SendSignalRequest:
		return r.GetSignalId() == ""
	case *pb.TriggerScheduleRequest:
		return r.GetRequestId() == ""
	}
	return false
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
