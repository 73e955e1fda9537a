package conformance

import (
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var restartRows = []Row{
	{"drain/keeps-tasks-over-restart", "If a stopping balancer ends the stream in mid-task, the handler continues, and the worker claims its task from the next one.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.running(hang)
		s.drain(&pb.Drain{ReconnectAfterMs: 100})
		s.end(x.refusal(codes.Unavailable, reason.Draining))
		s = x.registration()
		s.wantClaim(t, claimedRunning)
		s.accept().finish(t)
		s.probe()
	}},
}
