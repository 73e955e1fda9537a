package conformance

import (
	"os"
	"syscall"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var cutShortRows = []Row{
	{"drain/cut-short-is-no-result", "If a handler notices that it was cancelled at the drain timeout, and returns a value, its task is given back.", may | timed, func(x *scene) {
		s := x.worker(script.Worker{DrainTimeoutMs: x.millis(200)})
		t := s.running(script.Action{Do: "until_cancelled", Value: "half of the work"})
		x.stop()
		s.awaitDrain()
		s.drain(&pb.Drain{})
		s.givenBack(t)
		x.ended(t)
		s.acknowledge(t)
		x.exitError()
	}},
	{"signal/term-to-all", "If SIGTERM ends a handler's program, and reaches the worker just before or after, the task is given back.", must | timed, func(x *scene) {
		s := x.worker(script.Worker{})
		before, after := s.runningProgram(), s.runningProgram()
		x.terminateProgram(before)
		x.observe()
		x.signal(syscall.SIGTERM)
		s.awaitDrain()
		s.drain(&pb.Drain{})
		x.terminateProgram(after)
		s.givenBack(before)
		s.givenBack(after)
		s.acknowledge(before, after)
		s.awaitExit()
	}},
	{"signal/term-to-program-only", "If SIGTERM ends only a handler's program, the task fails, and the worker continues.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.runningProgram()
		x.terminateProgram(t)
		f := s.result(t).GetFailure()
		why := reason.Reason(f.GetReason())
		x.check((why == reason.HandlerError || why == reason.Panic) && !f.GetRetry(), "want HANDLER_ERROR or PANIC without retry, got {%v}", f)
		s.probe()
	}},
}

// runningProgram assigns a new task and waits until its handler has started a program.
func (s *session) runningProgram() *pb.AssignTask {
	t := s.do(script.Action{Do: "program"})
	event(s.x, "the program of", s.x.driver.programs, t.GetTaskId())
	return t
}

// terminateProgram sends SIGTERM to the program of a task, and waits for the end of its handler.
func (x *scene) terminateProgram(t *pb.AssignTask) {
	pid := int(x.driver.programs[t.GetTaskId()].N)
	x.check(pid > 1, "invalid n %d in the event program: give the ID of the process", pid) // 0 and below select many
	program, err := os.FindProcess(pid)
	x.ok(err)
	x.cleanup(func() { _ = program.Release() }) // it does not affect the verdict
	x.note("signal", "SIGTERM to the program of "+t.GetTaskId())
	x.ok(program.Signal(syscall.SIGTERM))
	x.ended(t)
}

// givenBack waits for the answer that makes the balancer assign a task again, without a failed attempt.
func (s *session) givenBack(t *pb.AssignTask) {
	f := s.failed(t, reason.Cancelled)
	s.x.check(f.GetRetry() && f.GetRetryAfterMs() == 0, "want retry without a time, got {%v}", f)
}
