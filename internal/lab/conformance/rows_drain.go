package conformance

import (
	"os"
	"syscall"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var drainRows = []Row{
	{"drain/by-worker", "A stopping worker sends `drain`, finishes its tasks, and closes its side once they are acknowledged.", must, func(x *scene) {
		drainBy(x, x.stop)
	}},
	{"drain/waits-for-the-balancers", "Until the balancer's `drain`, a stopping worker stays and answers further tasks.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		s.acknowledge(s.probe())
		x.stop()
		s.awaitDrain()
		x.observe()
		t := s.do(quick)
		s.finishedOrReturned(t)
		s.acknowledge(t)
		s.drain(&pb.Drain{})
		s.awaitExit()
	}},
	{"drain/by-balancer-reconnects-after", "If the balancer drains, the worker finishes, closes its side, and returns after `reconnect_after_ms`.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.running(hang)
		sent := time.Now()
		s.drain(&pb.Drain{ReconnectAfterMs: 600})
		s.finish(t)
		s.awaitClose()
		s.end(nil)
		s = x.registration()
		x.check(time.Since(sent) > 550*time.Millisecond, "the worker returned after %v, want 600 ms or more", time.Since(sent))
		s.accept().probe()
	}},
	{"drain/leave-does-not-reconnect", "After a `drain` with `leave`, the worker finishes and ends without an error.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.running(hang)
		x.driver.mayExit = true
		s.drain(&pb.Drain{Leave: true})
		s.finish(t)
		s.awaitExit()
	}},
	{"drain/survives-a-cut", "If the stream breaks during a drain, the worker connects again to deliver its results.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.running(hang)
		x.stop()
		s.awaitDrain()
		x.cut()
		s = x.registration().accept()
		s.awaitDrain()
		s.drain(&pb.Drain{})
		s.finish(t)
		s.awaitExit()
	}},
	{"drain/timeout-abandons", "At the drain timeout, tasks are given back (CANCELLED with `retry`), and the worker ends even if a handler does not.", must | timed, func(x *scene) {
		s := x.worker(script.Worker{Slots: 2, Prefetch: 1, DrainTimeoutMs: x.millis(200)})
		s.running(stubborn)
		tasks := x.tasks(2, hang)
		s.assign(tasks...)
		x.begun(tasks[0])
		x.stop()
		s.awaitDrain()
		s.drain(&pb.Drain{})
		for _, t := range tasks {
			equal(x, "retry", s.failed(t, reason.Cancelled).Retry, true)
		}
		s.acknowledge(tasks...)
		x.exitError()
	}},
	{"signal/interrupt-drains", "Ctrl-C drains a worker whose handlers are running.", must, func(x *scene) {
		drainBy(x, func() { x.signal(os.Interrupt) })
	}},
	{"signal/term-with-10000-prefetched", "After SIGTERM, each of 10,000 prefetched tasks is finished or given back.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1, Prefetch: 10_001})
		first, tasks := s.running(hang), x.tasks(10_000, quick)
		s.assign(tasks...)
		marker := s.do(quick)
		s.cancel(marker)
		s.result(marker)
		x.signal(syscall.SIGTERM)
		s.awaitDrain()
		s.drain(&pb.Drain{})
		s.finish(first)
		for _, t := range tasks {
			s.finishedOrReturned(t)
		}
		s.acknowledge(append(tasks, marker)...)
		s.awaitExit()
	}},
	{"signal/second-leaves-at-once", "A second SIGTERM, a second later, ends the process without waiting for handlers.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		s.running(stubborn)
		x.signal(syscall.SIGTERM)
		s.awaitDrain()
		x.within(time.Second, func() bool { return false }) // signals within half a second count as one
		x.signal(syscall.SIGTERM)
		x.until("the end of the process", func() bool { return x.driver.gone })
	}},
}

func drainBy(x *scene, stop func()) {
	s := x.worker(script.Worker{})
	t := s.running(hang)
	stop()
	s.awaitDrain()
	s.drain(&pb.Drain{})
	x.release(t)
	s.succeeded(t)
	x.observe()
	x.check(s.over == nil, "the worker left before its result was acknowledged")
	s.acknowledge(t)
	s.awaitExit()
}

func (s *session) drain(d *pb.Drain) { s.send(&pb.WorkResponse{Drain: d}) }

func (s *session) awaitDrain() { s.until("the worker's drain", func() bool { return s.draining }) }

// finish releases a handler and acknowledges its result.
func (s *session) finish(t *pb.AssignTask) {
	s.x.release(t)
	s.succeeded(t)
	s.acknowledge(t)
}

func (s *session) finishedOrReturned(t *pb.AssignTask) {
	if f := s.result(t).Failure; f.GetReason() != string(reason.Cancelled) || !f.Retry {
		s.succeeded(t)
	}
}

// awaitExit plays the end of a drain, after which the worker must end without an error.
func (s *session) awaitExit() {
	s.awaitClose()
	s.end(nil)
	equal(s.x, "the worker's error", s.x.exitError(), "")
	equal(s.x, "further streams", len(s.x.balancer.workers), 0)
}
