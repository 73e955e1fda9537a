package conformance

import (
	"slices"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var durableRows = []Row{
	{"enqueue/own-results", "Each of many concurrent calls gets its own id or its own refusal.", must, func(x *scene) { enqueueMany(x, 20) }},
	{"enqueue/batch", "Concurrent calls share requests.", may | timed, func(x *scene) {
		const calls = 200
		x.check(enqueueMany(x, calls) < calls, "each of %d calls had a request of its own", calls)
	}},
	{"enqueue/apart", "Tasks with `send_apart` get requests of their own, which hold up no other function.", may, func(x *scene) {
		x.connect()
		apart := x.call("enqueue", "", script.Call{})
		call := next(x, "Enqueue", &x.balancer.enqueues)
		equal(x, "shared", call.request.GetShared(), true)
		id := call.request.Tasks[0].TaskId
		call.send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{SendApart: true}}})
		again := next(x, "a second Enqueue", &x.balancer.enqueues)
		equal(x, "shared of the repeat", again.request.GetShared(), false)
		x.call("enqueue", "", script.Call{})
		equal(x, "shared of the next task", next(x, "a third Enqueue", &x.balancer.enqueues).request.GetShared(), false)
		other := x.call("enqueue", "", script.Call{Function: "other"})
		next(x, "an Enqueue for another function", &x.balancer.enqueues).send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{}}})
		x.done(other, "")
		again.send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{TaskId: id}}})
		equal(x, "the id", x.done(apart, "").Task, id)
	}},
	{"enqueue/keep-first", "After KEY_IN_USE, the call returns the id of the first task.", may, func(x *scene) {
		x.connect()
		c := x.call("enqueue", "", script.Call{})
		inUse := &pb.Error{Code: int32(codes.AlreadyExists), Reason: string(reason.KeyInUse), Metadata: map[string]string{"first_task_id": "first"}}
		next(x, "Enqueue", &x.balancer.enqueues).send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{Error: inUse}}})
		equal(x, "the id", x.done(c, "").Task, "first")
	}},
	{"enqueue/ids-reused", "The client makes an id, and repeats a call whose answer was lost with the same id.", must, func(x *scene) {
		x.connect()
		c := x.call("enqueue", "", script.Call{DelayMs: 1500})
		first := next(x, "Enqueue", &x.balancer.enqueues).request.Tasks
		x.check(len(first) == 1 && first[0].TaskId != "", "want one task with a task_id, got %v", first)
		equal(x, "the delay in ms", first[0].Delay.AsDuration().Milliseconds(), 1500)
		id := first[0].TaskId
		x.cut()
		call := next(x, "a second Enqueue", &x.balancer.enqueues)
		again := call.request.Tasks
		x.check(len(again) == 1 && again[0].TaskId == id, "want task %s again, got %v", id, again)
		equal(x, "fresh_id of the repeat", again[0].FreshId, false)
		call.send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{TaskId: id, Existed: true, State: pb.TaskState_TASK_STATE_SCHEDULED}}})
		equal(x, "the id", x.done(c, "").Task, id)
	}},
	{"enqueue/refused-repeat", "If an answer was lost and the repeat is refused, the fate is unknown, unless the task is invalid or its id is taken.", must, func(x *scene) {
		x.connect()
		repeated := func() (script.Call, *unary[pb.EnqueueRequest, pb.EnqueueResponse]) {
			c := x.call("enqueue", "", script.Call{})
			next(x, "Enqueue", &x.balancer.enqueues)
			x.cut()
			return c, next(x, "a second Enqueue", &x.balancer.enqueues)
		}
		refusal := func(code codes.Code, why reason.Reason) *pb.EnqueueResponse {
			return &pb.EnqueueResponse{Results: []*pb.Enqueued{{Error: &pb.Error{Code: int32(code), Reason: string(why)}}}}
		}
		c, call := repeated()
		call.send(refusal(codes.ResourceExhausted, reason.RateLimit))
		x.done(c, "fate_unknown")
		c, call = repeated()
		call.send(refusal(codes.AlreadyExists, reason.TaskIDConflict))
		x.refused(c, codes.AlreadyExists, reason.TaskIDConflict)
		c, call = repeated()
		call.end(x.refusal(codes.PermissionDenied, reason.MayNotSubmit))
		x.done(c, "fate_unknown")
	}},
	{"enqueue/store-unavailable", "A task that is refused with STORE_UNAVAILABLE is repeated with its id, on another connection.", must, enqueueWithoutStore},
	{"enqueue/no-store", "If that lasts for 3 s, the caller gets the refusal.", must, enqueueWithoutAnyStore},
	{"wait/store-unavailable", "A wait that is refused with STORE_UNAVAILABLE is repeated on another connection, also after 3 s.", must, waitWithoutStore},
	{"wait/loop", "A wait continues after an answer without `done`, after DRAINING, and after the balancer was killed.", must, func(x *scene) {
		x.connect()
		c := x.call("wait", "a", script.Call{})
		x.waitCall("a").send(&pb.WaitTaskResponse{Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_RUNNING}})
		x.waitCall("a").end(x.refusal(codes.Unavailable, reason.Draining))
		x.waitCall("a")
		x.crash()
		x.waitCall("a").send(&pb.WaitTaskResponse{Done: true, Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: []byte(resultOf(c))}})
		x.returned(c)
	}},
	{"wait/errors", "A wait ends if the task has failed, if it does not exist, or if the call is cancelled.", must, func(x *scene) {
		x.connect()
		c := x.call("wait", "a", script.Call{})
		x.waitCall("a").send(&pb.WaitTaskResponse{Done: true, Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_FAILED, Failure: soldOut}})
		x.wantSoldOut(c)
		c = x.call("wait", "b", script.Call{})
		x.waitCall("b").end(x.refusal(codes.NotFound, reason.TaskNotFound))
		x.refused(c, codes.NotFound, reason.TaskNotFound)
		c = x.call("wait", "c", script.Call{})
		x.waitCall("c")
		x.op(script.Op{Op: "cancel", Call: script.Call{Number: c.Number}})
		x.done(c, "cancelled")
	}},
}

func (x *scene) waitCall(id string) *unary[pb.WaitTaskRequest, pb.WaitTaskResponse] {
	call := next(x, "WaitTask", &x.balancer.waits)
	equal(x, "task_id", call.request.TaskId, id)
	return call
}

// enqueueMany makes n concurrent calls, refuses one, and returns the number of requests.
func enqueueMany(x *scene, n int) (requests int) {
	x.connect()
	calls := x.calls(n, "enqueue", script.Call{})
	refused := calls[n/2]
	x.until("Enqueue", func() bool { return len(x.balancer.enqueues) > 0 })
	x.observe()
	ids := map[string]string{} // by payload
	for ; len(ids) < n; requests++ {
		call, response := next(x, "Enqueue", &x.balancer.enqueues), &pb.EnqueueResponse{}
		for _, t := range call.request.Tasks {
			payload := string(t.Payload) + t.GetText()
			ids[payload] = t.TaskId
			r := &pb.Enqueued{TaskId: t.TaskId}
			if payload == refused.Payload {
				r.Error = &pb.Error{Code: int32(codes.AlreadyExists), Reason: string(reason.TaskIDConflict)}
			} else {
				r.State = pb.TaskState_TASK_STATE_QUEUED
			}
			response.Results = append(response.Results, r)
		}
		call.send(response)
	}
	x.refused(refused, codes.AlreadyExists, reason.TaskIDConflict)
	for _, c := range slices.Delete(calls, n/2, n/2+1) {
		equal(x, "the id", x.done(c, "").Task, ids[c.Payload])
	}
	return requests
}
