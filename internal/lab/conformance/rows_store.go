package conformance

import (
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

// storeFails is the answer to an Enqueue of one task at a balancer that can't write.
var storeFails = &pb.EnqueueResponse{Results: []*pb.Enqueued{
	{Error: &pb.Error{Code: int32(codes.Unavailable), Reason: string(reason.StoreUnavailable), RetryAfterMs: 500}},
}}

func enqueueWithoutStore(x *scene) {
	x.connect()
	c := x.call("enqueue", "", script.Call{})
	first := next(x, "Enqueue", &x.balancer.enqueues)
	first.send(storeFails)
	second := next(x, "a second Enqueue", &x.balancer.enqueues)
	id := first.request.Tasks[0].TaskId
	equal(x, "the id of the repeat", second.request.Tasks[0].TaskId, id)
	equal(x, "fresh_id of the repeat", second.request.Tasks[0].FreshId, false)
	x.check(second.from != first.from, "the repeat came on the same connection")
	second.send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{TaskId: id, State: pb.TaskState_TASK_STATE_QUEUED}}})
	equal(x, "the id", x.done(c, "").Task, id)
}

func enqueueWithoutAnyStore(x *scene) {
	x.connect()
	c := x.call("enqueue", "", script.Call{})
	for began := time.Now(); x.driver.done[c.Number] == nil; {
		x.check(time.Since(began) < 15*time.Second, "the call is still repeated")
		x.until("Enqueue, or the end of the call", func() bool { return len(x.balancer.enqueues) > 0 || x.driver.done[c.Number] != nil })
		if len(x.balancer.enqueues) > 0 {
			next(x, "Enqueue", &x.balancer.enqueues).send(storeFails)
		}
	}
	x.refused(c, codes.Unavailable, reason.StoreUnavailable)
}

func waitWithoutStore(x *scene) {
	x.connect()
	c := x.call("wait", "a", script.Call{})
	first := x.waitCall("a")
	first.end(x.refusal(codes.Unavailable, reason.StoreUnavailable))
	second := x.waitCall("a")
	x.check(second.from != first.from, "the repeat came on the same connection")
	for began := time.Now(); time.Since(began) < 4*time.Second; second = x.waitCall("a") {
		second.end(x.refusal(codes.Unavailable, reason.StoreUnavailable))
	}
	second.send(&pb.WaitTaskResponse{Done: true, Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: []byte(resultOf(c))}})
	x.returned(c)
}
