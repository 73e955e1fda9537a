package conformance

import (
	"slices"
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var cancelRows = []Row{
	{"cancel/while-queued", "A prefetched task that is cancelled is answered with CANCELLED and never begins.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1, Prefetch: 1})
		first, waiting := s.running(hang), s.do(quick)
		s.cancel(waiting)
		s.failed(waiting, reason.Cancelled)
		x.release(first)
		x.begun(s.probe())
		x.check(x.driver.begun[waiting.TaskId] == nil, "the cancelled task began")
	}},
	{"cancel/running-answers", "A cancelled handler gets the reason, and its task is answered with CANCELLED. Others continue.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t, other := s.running(hang), s.running(hang)
		s.cancel(t)
		equal(x, "retry", s.failed(t, reason.Cancelled).Retry, false)
		x.check(strings.Contains(x.ended(t).Cause, string(reason.ClientGone)), "the cause lacks CLIENT_GONE")
		x.release(other)
		s.succeeded(other)
	}},
	{"cancel/outliving-is-logged", "If a handler still runs 5 s after its attempt was cancelled, the log names its task and function.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.running(stubborn)
		s.send(cancellation(t, reason.AttemptTimeout))
		x.until("a line on stderr that names the task and its function", func() bool {
			return slices.ContainsFunc(x.driver.log, func(line string) bool {
				return strings.Contains(line, t.TaskId) && strings.Contains(line, function)
			})
		})
		x.release(t)
		s.result(t)
	}},
	{"cancel/elsewhere", "A cancel with `elsewhere` is answered also if the worker does not have the task.", may, func(x *scene) {
		s := x.worker(script.Worker{})
		equal(x, "register.stops_elsewhere", s.register.GetStopsElsewhere(), true)
		t := &pb.AssignTask{TaskId: "gone", Token: 1 << 40}
		s.send(&pb.WorkResponse{CancelTasks: []*pb.CancelTask{{TaskId: t.TaskId, Token: t.Token, Elsewhere: true}}})
		s.failed(t, reason.Cancelled)
		s.probe()
	}},
	{"cancel/with-assign", "A task that is assigned and cancelled in one frame is answered, and frees its slot.", must, func(x *scene) {
		s, t := x.worker(script.Worker{Slots: 1}), x.task(hang)
		f := cancellation(t, reason.ClientGone)
		f.AssignTasks = []*pb.AssignTask{t}
		s.send(f)
		s.failed(t, reason.Cancelled)
		s.probe()
	}},
	{"cancel/against-result", "If a cancellation crosses the result, there is one answer. An unknown token is ignored.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		s.cancel(s.probe())
		s.cancel(x.task(quick))
		for range 10 {
			t := s.running(hang)
			x.release(t)
			s.cancel(t)
			if s.result(t).Failure.GetReason() != string(reason.Cancelled) {
				s.succeeded(t)
			}
		}
		s.probe()
	}},
	{"cancel/ignored-costs-a-slot", "A handler that ignores its cancellation keeps its slot; the answer comes when it returns.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1, Prefetch: 2})
		t, waiting, marker := s.running(stubborn), s.do(quick), s.do(quick)
		s.cancel(t)
		s.cancel(marker)
		s.result(marker)
		x.observe()
		equal(x, "answers while the handler runs", len(s.results), 1)
		x.release(t)
		s.result(t)
		s.succeeded(waiting)
	}},
	{"cancel/deadline-ends-context", "The worker cancels a handler at the task's time limit (CANCELLED) or the attempt's (ATTEMPT_TIMEOUT with `retry`).", must | timed, func(x *scene) {
		s, task, attempt := x.worker(script.Worker{}), x.task(hang), x.task(hang)
		limit := x.millis(200)
		task.TimeRemainingMs, attempt.AttemptRemainingMs = limit, limit
		sent := time.Now()
		s.assign(task, attempt)
		s.until("an answer", func() bool { return len(s.results) > 0 })
		x.check(time.Since(sent) > duration(limit/2), "a limit of %d ms ended a task after %v", limit, time.Since(sent))
		s.failed(task, reason.Cancelled)
		equal(x, "retry", s.failed(attempt, reason.AttemptTimeout).Retry, true)
		x.check(time.Since(sent) < duration(3*limit), "a limit of %d ms ended a task after %v", limit, time.Since(sent))
	}},
	{"cancel/distant-deadline", "A time limit of a year, which overflows some timers, does not cancel the handler.", must, func(x *scene) {
		s, t := x.worker(script.Worker{}), x.task(hang)
		t.TimeRemainingMs = (366 * 24 * time.Hour).Milliseconds()
		s.assign(t)
		x.begun(t)
		x.observe()
		x.release(t)
		s.succeeded(t)
	}},
}
