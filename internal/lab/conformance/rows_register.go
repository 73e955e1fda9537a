package conformance

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var registerRows = []Row{
	{"register/first-frame", "A worker's first frame has only `register`, with its id, its functions, and slots plus prefetch.", must, func(x *scene) {
		x.start(script.Worker{Functions: []string{"exam.other"}, Slots: 2, Prefetch: 3})
		r := x.registration().register
		equal(x, "functions", slices.Sorted(slices.Values(r.Functions)), []string{"exam.other", function})
		equal(x, "slots", r.Slots, 5)
		equal(x, "no_prefetch", r.NoPrefetch, false)
		equal(x, "claims", len(r.Running), 0)
	}},
	{"register/ack-before-assign", "The worker sends nothing more until `ack`, and then runs tasks.", must, func(x *scene) {
		x.start(script.Worker{})
		s := x.registration()
		x.observe()
		s.accept().probe()
	}},
	{"register/ack-with-assign", "Tasks in the frame with `ack` are run.", must, func(x *scene) {
		x.start(script.Worker{})
		tasks := x.tasks(2, quick)
		x.registration().acceptWith(&pb.WorkResponse{AssignTasks: tasks}).succeeded(tasks...)
	}},
	finalRefusal("invalid", codes.InvalidArgument, reason.Functions),
	finalRefusal("unauthenticated", codes.Unauthenticated, reason.BadToken),
	finalRefusal("denied", codes.PermissionDenied, reason.MayNotWork),
	finalRefusal("unimplemented", codes.Unimplemented, ""),
	{"register/replaced-stops", "After SESSION_REPLACED the worker cancels its handlers and ends with an error.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.running(hang)
		s.endFinally(x.refusal(codes.Aborted, reason.SessionReplaced))
		x.check(x.ended(t).Cause != "", "the handler was not cancelled")
	}},
	{"register/refused-curable-redials", "After any other end of a stream, OK included, the worker connects again.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		s.probe()
		for _, err := range []error{
			x.refusal(codes.Aborted, reason.WorkerSilent), x.refusal(codes.Unavailable, reason.Draining), x.refusal(codes.Internal, reason.Internal),
			x.refusal(codes.ResourceExhausted, reason.StreamLimit), x.refusal(codes.DeadlineExceeded, reason.RegisterLimit), nil,
		} {
			s.end(err)
			s = x.registration()
		}
		s.accept().probe()
	}},
	{"register/run-id-and-attempt", "All registrations of a run have the same `run_id`, and a rising `attempt`. REGISTRATION_STALE is not final.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		run := s.register.RunId
		x.check(run != "" && len(run) <= 64 && s.register.Attempt > 0, "want a run_id of 1 to 64 bytes and an attempt, got {%v}", s.register)
		for range 2 {
			before := s.register.Attempt
			s.end(x.refusal(codes.Aborted, reason.RegistrationStale))
			s = x.registration()
			equal(x, "run_id", s.register.RunId, run)
			x.check(s.register.Attempt > before, "attempt %d follows attempt %d", s.register.Attempt, before)
		}
	}},
	{"register/proxy-refusal-redials", "An error without the balancer's ErrorInfo, such as a proxy's 401, 403 or 404, is not final. Only UNIMPLEMENTED before the first `ack` is.", must, func(x *scene) {
		x.start(script.Worker{})
		for _, code := range []codes.Code{codes.Unauthenticated, codes.PermissionDenied} {
			x.registration().end(status.Error(code, "refused by a proxy"))
		}
		s := x.registration().accept()
		t := s.running(hang)
		for _, code := range []codes.Code{codes.Unimplemented, codes.Unimplemented, codes.Unauthenticated, codes.PermissionDenied, codes.InvalidArgument} {
			s.end(status.Error(code, "refused by a proxy"))
			s = x.registration()
		}
		s.accept().finish(t)
	}},
	{"register/unknown-field-ignored", "Fields from a newer contract, and empty frames, are ignored.", must, func(x *scene) {
		x.start(script.Worker{})
		s := x.registration()
		s.ack = withUnknownField(s.ack)
		s.accept().send(withUnknownField(&pb.WorkResponse{}))
		s.send(&pb.WorkResponse{})
		t := withUnknownField(x.task(quick))
		s.assign(t)
		s.succeeded(t)
	}},
}

func finalRefusal(name string, code codes.Code, why reason.Reason) Row {
	rule := fmt.Sprintf("If its first registration is refused with %v, the worker ends with an error.", code)
	return Row{"register/refused-" + name + "-stops", rule, must, func(x *scene) {
		x.start(script.Worker{})
		x.registration().endFinally(x.refusal(code, why))
	}}
}

// endFinally ends the stream with an error that must end the worker.
func (s *session) endFinally(err error) {
	x := s.x
	x.driver.mayExit = true
	s.end(err)
	x.check(x.exitError() != "", "the worker ended without an error")
	equal(x, "further streams", len(x.balancer.workers), 0)
}

func withUnknownField[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 1000, protowire.BytesType), "new"))
	return m
}
