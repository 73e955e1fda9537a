package conformance

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var rescheduleRows = []Row{
	{"reschedule/moves", "A client gives a task a new time. A refusal is an error.", may | announced, func(x *scene) {
		x.connect()
		c := x.call("reschedule", "a", script.Call{DelayMs: time.Hour.Milliseconds()})
		move := next(x, "RescheduleTask", &x.balancer.reschedules)
		equal(x, "the id", move.request.GetTaskId(), "a")
		equal(x, "the delay", move.request.GetDelay().AsDuration(), time.Hour)
		move.end(x.refusal(codes.FailedPrecondition, reason.TaskExpiresFirst))
		x.refused(c, codes.FailedPrecondition, reason.TaskExpiresFirst)
	}},
}

func (s services) RescheduleTask(ctx context.Context, q *pb.RescheduleTaskRequest) (*pb.RescheduleTaskResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.reschedules, q)
}
