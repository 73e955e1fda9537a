package conformance

import (
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var startRows = []Row{
	{"start/not-after-freeze", "A worker that was frozen until the balancer gave it up starts no task that it reads afterwards.", must | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{})
		s.acknowledge(s.probe())
		x.freeze(true)
		x.within(s.interval(), func() bool { return false })
		t := s.do(quick)
		x.within(2*s.interval(), func() bool { return false })
		s.end(x.refusal(codes.Aborted, reason.WorkerSilent))
		x.freeze(false)
		if s = x.registration().accept(); s.claim(t) != unclaimed { // it may not have read the frame
			s.neverBegan(t)
		}
		s.probe()
		x.check(x.driver.begun[t.TaskId] == nil, "%s began after the freeze", t.TaskId)
	}},
	{"start/held-after-silence", "After two intervals without a frame, and if no probe returns, a task starts only when a frame arrives another interval later.", must | timed, func(x *scene) {
		s := x.beatingWorker(script.Worker{})
		s.probe()
		x.within(s.interval()*9/4, func() bool { return false })
		t := s.do(quick)
		x.check(!x.within(s.interval()/2, func() bool { return x.driver.begun[t.TaskId] != nil }), "%s began at once", t.TaskId)
		s.beatUntil("the result", func() bool { return s.results[t.Token] != nil || s.over != nil })
		s.succeeded(t)
	}},
	{
		"probe/ends-doubt", "After such a silence the worker sends a probe, and starts the task when that returns.",
		may | timed | announced, probeEndsDoubt,
	},
}

func probeEndsDoubt(x *scene) {
	s := x.beatingWorker(script.Worker{})
	s.probe()
	x.within(s.interval()*9/4, func() bool { return false })
	t := s.do(quick)
	x.check(x.within(s.interval(), func() bool { return s.lastProbe != 0 }), "the worker sent no probe")
	s.send(&pb.WorkResponse{Heartbeat: &pb.Heartbeat{Probe: s.lastProbe + 1}})
	begun := func() bool { return x.driver.begun[t.TaskId] != nil }
	x.check(!x.within(s.interval()/4, begun), "%s began after the answer to another probe", t.TaskId)
	s.send(&pb.WorkResponse{Heartbeat: &pb.Heartbeat{Probe: s.lastProbe}})
	s.succeeded(t)
}

// neverBegan waits until a task is given back, and checks that its handler was not called.
func (s *session) neverBegan(t *pb.AssignTask) {
	s.givenBack(t)
	s.x.check(s.x.driver.begun[t.TaskId] == nil, "%s began", t.TaskId)
}
