package conformance

import (
	"context"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var manualRows = []Row{
	{"manual/answer", "A client enqueues a manual task, and answers it with a result or a failure. A refused answer is an error.", may | announced, func(x *scene) {
		x.connect()
		c := x.call("enqueue", "a", script.Call{Manual: true})
		enqueue := next(x, "Enqueue", &x.balancer.enqueues)
		equal(x, "manual", enqueue.request.GetTasks()[0].GetManual(), true)
		enqueue.send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{TaskId: "a"}}})
		x.done(c, "")
		c = x.call("answer", "a", script.Call{})
		answer := next(x, "AnswerTask", &x.balancer.answers)
		equal(x, "the id", answer.request.GetTaskId(), "a")
		equal(x, "the result", string(answer.request.GetResult())+answer.request.GetText(), c.Payload)
		answer.send(&pb.AnswerTaskResponse{Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_SUCCEEDED}})
		x.done(c, "")
		c = x.call("answer", "a", script.Call{Reason: "REJECTED"})
		answer = next(x, "a second AnswerTask", &x.balancer.answers)
		equal(x, "the failure's reason", answer.request.GetFailure().GetReason(), c.Reason)
		answer.end(x.refusal(codes.FailedPrecondition, reason.TaskFinished))
		x.refused(c, codes.FailedPrecondition, reason.TaskFinished)
	}},
}

func (s services) AnswerTask(ctx context.Context, q *pb.AnswerTaskRequest) (*pb.AnswerTaskResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.answers, q)
}
