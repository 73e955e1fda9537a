package conformance

import (
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var hungRows = []Row{
	{"hung/submit", "If a stream answers no heartbeat, new and idempotent tasks go to another balancer within 10 s. Others stay, and get their outcomes.", must | timed, hungSubmit},
	{"hung/enqueue", "An Enqueue without an answer is sent again within 10 s, after a health check, with the same id. The first call stays open until one is answered.", must | timed, func(x *scene) {
		x.connect()
		c := x.call("enqueue", "", script.Call{})
		first := next(x, "Enqueue", &x.balancer.enqueues)
		second := nextElsewhere(x, "a second Enqueue", &x.balancer.enqueues)
		id, again := first.request.Tasks[0].TaskId, second.request.Tasks[0]
		x.check(again.TaskId == id && !again.FreshId, "want task %s again, without fresh_id; got {%v}", id, again)
		x.check(!first.over, "the first call was cancelled, though its balancer may only be slow")
		acceptEnqueue(second)
		equal(x, "the id", x.done(c, "").Task, id)
		x.until("the end of the first call", func() bool { return first.over })
	}},
	{"hung/wait", "If a new wait gets no answer, the client asks again within 10 s, after a health check.", must | timed, func(x *scene) {
		x.connect()
		c := x.call("wait", "a", script.Call{})
		x.waitCall("a")
		nextElsewhere(x, "a second WaitTask", &x.balancer.waits).send(&pb.WaitTaskResponse{
			Done: true, Task: &pb.Task{TaskId: "a", State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: []byte(resultOf(c))},
		})
		x.returned(c)
	}},
	{"hung/new-stream", "If a new stream brings no limits, the client opens another within 10 s, after a health check.", must | timed, func(x *scene) {
		x.connect()
		c := x.submit()
		x.submissions()
		x.elsewhere("a second SubmitStream", func() bool { return len(x.balancer.clients) > 0 })
		x.submissions().accept().complete(c)
	}},
	{"enqueue/abandoned", "A request is cancelled, and not repeated, when all its callers have left.", must | timed, func(x *scene) {
		x.connect()
		c := x.call("enqueue", "", script.Call{})
		call := next(x, "Enqueue", &x.balancer.enqueues)
		x.op(script.Op{Op: "cancel", Call: script.Call{Number: c.Number}})
		x.check(x.within(duration(x.millis(2000)), func() bool { return call.over }), "the request continues without a caller")
		x.observe()
		equal(x, "further requests", len(x.balancer.enqueues), 0)
	}},
}

// elsewhere waits for the call that a proxy would pass to another balancer.
func (x *scene) elsewhere(what string, came func() bool) {
	limit := min(duration(x.millis(10_000)), 15*time.Second) // a hung connection ends by itself after 20 s
	x.check(x.within(limit, came), "waited %v for %s", limit, what)
	x.check(x.balancer.checks > 0, "the client did not check the health, from which a proxy learns that a balancer hangs")
}

func nextElsewhere[T any](x *scene, what string, queue *[]T) T {
	x.elsewhere(what, func() bool { return len(*queue) > 0 })
	return next(x, what, queue)
}

func hungSubmit(x *scene) {
	x.connect()
	once, idempotent := x.submit(), x.call("submit", "", script.Call{Idempotent: true})
	hung := x.submissions()
	hung.limits.AnswersHeartbeats, hung.limits.HeartbeatIntervalMs = true, distantMs
	hung.accept()
	answered := 0
	hung.until("two tasks", func() bool {
		for ; answered < hung.emptyFrames; answered++ {
			hung.send(&pb.SubmitStreamResponse{})
		}
		return len(hung.tasks) == 2
	})
	x.within(duration(x.millis(1300)), func() bool { return false })
	fresh := x.submit()
	x.elsewhere("a second SubmitStream", func() bool { return len(x.balancer.clients) > 0 })
	s := x.submissions()
	s.limits.ServerId = "second"
	s.accept().complete(fresh, idempotent)
	x.check(hung.tasks[fresh.Payload] == nil, "a task was sent on a stream that had been silent for over a second")
	hung.complete(once)
	x.check(s.tasks[once.Payload] == nil, "a task that is not idempotent was sent twice")
}
