package conformance

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var heartbeatRows = []Row{
	{"heartbeat/idle", "An idle worker sends heartbeats at the interval in `ack`, and stays with a balancer that does.", must | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{})
		began := time.Now()
		s.wantHeartbeats(5)
		x.check(time.Since(began) > s.interval(), "five heartbeats came within one interval")
		x.check(time.Since(began) < 7*s.interval(), "five heartbeats took %v; the interval is %v", time.Since(began), s.interval())
	}},
	{"heartbeat/silent-balancer-left-after-3", "After three intervals without a frame the worker connects again, with its claims.", must | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{})
		last := time.Now()
		t := s.running(hang)
		x.registration().wantClaim(t, claimedRunning)
		took := time.Since(last)
		x.check(took > s.interval()*5/2 && took < 5*s.interval(), "the worker returned after %v; the interval is %v", took, s.interval())
	}},
	{"heartbeat/blocked-loop-is-named", "If a blocking handler holds up other tasks, the log names its function or task while it blocks. Its result arrives.", must | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{})
		x.ended(s.probe())
		x.driver.log = nil
		t, unblock := s.block()
		other := s.do(quick)
		s.beatUntil("another task to begin, or a line on stderr that names the handler", func() bool {
			return x.driver.begun[other.TaskId] != nil || slices.ContainsFunc(x.driver.log, func(line string) bool {
				return strings.Contains(line, function) || strings.Contains(line, t.TaskId)
			})
		})
		s.end(x.refusal(codes.Aborted, reason.WorkerSilent))
		unblock()
		x.registration().accept().succeeded(t)
	}},
	{"heartbeat/outlasts-blocked-handler", "Heartbeats continue while a handler blocks its thread, within the stall timeout if the SDK has such an option.", may | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{StallTimeoutMs: distantMs})
		t, unblock := s.block()
		s.wantHeartbeats(5)
		unblock()
		s.succeeded(t)
	}},
	{"heartbeat/stops-when-loop-stuck", "While a handler blocks, the worker either starts other tasks or, in the end, stops its heartbeats.", may | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{StallTimeoutMs: x.millis(400)})
		s.block()
		other := s.do(quick)
		s.beatUntil("another task to begin, or heartbeats to stop", func() bool { return x.driver.begun[other.TaskId] != nil || s.silent() })
	}},
}

// beatingWorker starts a worker with a short heartbeat interval.
func (x *scene) beatingWorker(w script.Worker) *session {
	x.start(w)
	s := x.registration()
	s.ack.HeartbeatIntervalMs = x.millis(200)
	return s.accept()
}

func (s *session) interval() time.Duration { return duration(s.ack.HeartbeatIntervalMs) }

// silent reports whether a real balancer would count the worker as lost.
func (s *session) silent() bool { return time.Since(s.lastFrame) > 3*s.interval() }

// beatUntil sends heartbeats until the condition holds.
func (s *session) beatUntil(what string, holds func() bool) {
	for began := time.Now(); !s.x.within(s.interval()/2, holds); {
		s.x.check(time.Since(began) < s.x.timeout, "waited %v for %s", s.x.timeout, what)
		s.send(&pb.WorkResponse{Heartbeat: &pb.Heartbeat{}})
	}
}

func (s *session) wantHeartbeats(n int) {
	n += s.heartbeats
	s.beatUntil("heartbeats", func() bool { return s.heartbeats >= n || s.silent() })
	s.x.check(s.heartbeats >= n, "the worker was silent for three intervals of %v", s.interval())
}

// block starts a handler that blocks its thread until unblock is called.
func (s *session) block() (t *pb.AssignTask, unblock func()) {
	file := filepath.Join(s.x.dir, "unblock")
	t = s.running(script.Action{Do: "block", File: file, Value: "ok"})
	return t, func() { s.x.ok(os.WriteFile(file, nil, 0o600)) }
}
