package conformance

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var waitRows = []Row{
	{"wait/shared-watch", "150 waits share at most 16 watches, which survive a cut and end with their last wait. An enqueue passes, on a connection for 100 calls.", must, func(x *scene) {
		x.balancer.hasWatches = true
		w := x.manyWaits()
		w.until("watches of all tasks", w.allWatched)
		w.enqueue()
		for _, watch := range w.watches {
			watch.over = true // by the cut
		}
		x.cut()
		w.until("new watches of all tasks", w.allWatched)
		w.until("at most 16 watches", func() bool { return len(w.open()) <= 16 })
		left := w.calls["task-0"]
		delete(w.calls, "task-0")
		w.finish()
		x.op(script.Op{Op: "cancel", Call: script.Call{Number: left.Number}})
		x.done(left, "cancelled")
		w.until("the end of all watches", func() bool { return len(w.open()) == 0 })
	}},
	{"wait/without-watch", "If the balancer lacks WatchTasks, 150 waits take turns with WaitTask. An enqueue passes, on a connection for 100 calls.", must, func(x *scene) {
		w := x.manyWaits()
		w.until("WaitTask for each task", func() bool { return len(w.asked) == len(w.calls) })
		w.enqueue()
		w.finish()
	}},
}

// waits plays a balancer with tasks that clients wait for.
type waits struct {
	x        *scene
	calls    map[string]script.Call // by task
	asked    map[string]bool        // tasks of WaitTask calls
	polls    []poll
	watches  []*watch
	finished bool // the tasks in calls have succeeded
}

// poll is a call of WaitTask, and the end of its timeout.
type poll struct {
	*unary[pb.WaitTaskRequest, pb.WaitTaskResponse]
	due time.Time
}

func (x *scene) manyWaits() *waits {
	x.balancer.options = append(x.balancer.options, grpc.MaxConcurrentStreams(100))
	x.connect()
	w := &waits{x: x, calls: map[string]script.Call{}, asked: map[string]bool{}}
	for i := range 150 {
		id := fmt.Sprint("task-", i)
		w.calls[id] = x.call("wait", id, script.Call{})
	}
	return w
}

func (w *waits) task(id string) *pb.Task {
	if c, ok := w.calls[id]; ok && w.finished {
		return &pb.Task{TaskId: id, State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: []byte(resultOf(c))}
	}
	return &pb.Task{TaskId: id, State: pb.TaskState_TASK_STATE_QUEUED}
}

// until answers calls as a balancer does, until the condition holds.
func (w *waits) until(what string, holds func() bool) {
	x := w.x
	for began := time.Now(); !x.within(20*time.Millisecond, func() bool { w.answer(); return holds() }); {
		x.check(time.Since(began) < x.timeout, "waited %v for %s", x.timeout, what)
	}
}

func (w *waits) answer() {
	b := &w.x.balancer
	for _, call := range b.waits {
		w.asked[call.request.TaskId] = true
		w.polls = append(w.polls, poll{call, time.Now().Add(call.request.Timeout.AsDuration())})
	}
	w.polls = slices.DeleteFunc(w.polls, func(p poll) bool {
		t := w.task(p.request.TaskId)
		done := t.State == pb.TaskState_TASK_STATE_SUCCEEDED
		if !done && time.Now().Before(p.due) {
			return false
		}
		p.send(&pb.WaitTaskResponse{Task: t, Done: done})
		return true
	})
	for _, watch := range b.watches {
		watch.send(&pb.WatchTasksResponse{Seq: 1})
		for _, id := range watch.ids {
			watch.report(w.task(id))
		}
	}
	w.watches = append(w.watches, b.watches...)
	b.waits, b.watches = nil, nil
}

func (w *waits) open() []*watch {
	return slices.DeleteFunc(slices.Clone(w.watches), func(w *watch) bool { return w.over })
}

func (w *waits) allWatched() bool {
	watched := map[string]bool{}
	for _, watch := range w.open() {
		for _, id := range watch.ids {
			watched[id] = true
		}
	}
	return len(watched) == len(w.calls)
}

// enqueue makes a call that needs a stream of its own.
func (w *waits) enqueue() {
	x := w.x
	c := x.call("enqueue", "", script.Call{})
	w.until("Enqueue", func() bool { return len(x.balancer.enqueues) > 0 })
	x.check(len(w.polls) <= 64, "%d calls of WaitTask are open; want at most 64", len(w.polls))
	acceptEnqueue(next(x, "Enqueue", &x.balancer.enqueues))
	x.done(c, "")
}

// finish lets the tasks succeed, and waits until their calls have returned the results.
func (w *waits) finish() {
	w.finished = true
	for _, watch := range w.open() {
		for id := range w.calls {
			watch.report(w.task(id))
		}
	}
	for _, c := range w.calls {
		w.until(fmt.Sprint("the end of call ", c.Number), func() bool { return w.x.driver.done[c.Number] != nil })
		w.x.returned(c)
	}
}

func acceptEnqueue(call *unary[pb.EnqueueRequest, pb.EnqueueResponse]) {
	response := &pb.EnqueueResponse{}
	for _, t := range call.request.Tasks {
		response.Results = append(response.Results, &pb.Enqueued{TaskId: t.TaskId, State: pb.TaskState_TASK_STATE_QUEUED})
	}
	call.send(response)
}
