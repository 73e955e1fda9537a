package conformance

import (
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var submitRows = []Row{
	{"submit/limits-first", "A client sends no task before it has the limits, and refuses a payload above them by itself.", must, func(x *scene) {
		x.connect()
		large, small := x.call("submit", "", script.Call{Payload: strings.Repeat("x", 2000)}), x.submit()
		s := x.submissions()
		x.observe()
		s.limits.MaxPayloadBytes = 1000
		s.accept().complete(small)
		x.refused(large, codes.InvalidArgument, reason.PayloadTooLarge)
		equal(x, "tasks on the stream", len(s.tasks), 1)
	}},
	{"submit/options-through", "The id, metadata, time limit, priority and attempts of a task reach the balancer.", must, func(x *scene) {
		s := x.client()
		c := x.call("submit", "mine", script.Call{Metadata: map[string]string{"Tenant": "señal"}, TimeoutMs: distantMs, Priority: 2, MaxAttempts: 4})
		t := s.task(c)
		x.check(t.Function == function && t.TaskId == "mine" && t.Metadata["Tenant"] == "señal" && t.Priority == 2 && t.MaxAttempts == 4 &&
			t.TimeoutMs > distantMs/2 && t.TimeoutMs <= distantMs, "the task {%v} differs from the call", t)
	}},
	{"submit/out-of-order", "Calls share one stream, and each gets its own outcome, in any order.", must, func(x *scene) {
		s, calls := x.client(), x.calls(20, "submit", script.Call{})
		for _, c := range slices.Backward(calls) {
			s.complete(c)
		}
	}},
	{"submit/one-outcome-per-number", "A second outcome for a number, an unknown number and unknown fields are ignored.", must, func(x *scene) {
		s, c, other := x.client(), x.submit(), x.submit()
		s.task(other)
		s.complete(c)
		s.answer(c, &pb.StreamOutcome{Result: []byte("again")})
		s.send(withUnknownField(&pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{withUnknownField(&pb.StreamOutcome{Number: 1<<63 + 12345})}}))
		s.complete(other)
	}},
	{"submit/cancel-number", "A cancelled call sends its number in `cancel_numbers`. Its late outcome reaches no other call.", must, func(x *scene) {
		s, c, other := x.client(), x.submit(), x.submit()
		number := s.task(c).Number
		x.op(script.Op{Op: "cancel", Call: script.Call{Number: c.Number}})
		s.until("the cancellation", func() bool { return s.cancelled[number] })
		x.done(c, "cancelled")
		later := x.submit()
		s.task(later)
		s.answer(c, &pb.StreamOutcome{Result: []byte("late")})
		s.complete(other, later)
		equal(x, "cancelled tasks", len(s.cancelled), 1)
	}},
	{"submit/frame-limits", "Frames of tasks respect `max_frame_tasks` and `max_message_bytes`.", must, func(x *scene) {
		x.connect()
		calls := append(x.calls(40, "submit", script.Call{}), x.calls(12, "submit", script.Call{Payload: strings.Repeat("x", 60_000)})...)
		s := x.submissions()
		x.observe()
		s.limits.MaxFrameTasks, s.limits.MaxPayloadBytes, s.limits.MaxMessageBytes = 8, 64<<10, 128<<10
		s.accept().complete(calls...)
	}},
	{"submit/refused-in-frame", "A refusal and a failure are different errors, with their details. The stream continues.", must, func(x *scene) {
		s, refused, failed := x.client(), x.submit(), x.submit()
		s.answer(refused, &pb.StreamOutcome{Error: &pb.Error{Code: int32(codes.ResourceExhausted), Reason: string(reason.QueueFull), RetryAfterMs: 250}})
		s.answer(failed, &pb.StreamOutcome{Failure: soldOut})
		equal(x, "retry_after_ms", x.refused(refused, codes.ResourceExhausted, reason.QueueFull).RetryAfterMs, 250)
		x.wantSoldOut(failed)
		s.complete(x.submit())
	}},
	{"submit/refused-stream", "If a new stream is refused with UNAUTHENTICATED, the call fails with that error.", must, func(x *scene) {
		x.connect()
		c := x.submit()
		x.submissions().end(x.refusal(codes.Unauthenticated, reason.BadToken))
		x.refused(c, codes.Unauthenticated, reason.BadToken)
	}},
	{"submit/draining-moves", "A task that a stopping balancer never ran goes to the next stream; one that it ran does not.", must, func(x *scene) {
		draining := func(attempts string) *pb.StreamOutcome {
			return &pb.StreamOutcome{Error: &pb.Error{Code: int32(codes.Unavailable), Reason: string(reason.Draining), Metadata: map[string]string{"attempts": attempts}}}
		}
		s, moved, ran, finishing := x.client(), x.submit(), x.submit(), x.submit()
		s.task(ran)
		s.task(finishing)
		s.answer(moved, draining("0"))
		s.answer(ran, draining("1"))
		s.complete(finishing)
		s.end(x.refusal(codes.Unavailable, reason.Draining))
		x.submissions().accept().complete(moved)
		x.refused(ran, codes.Unavailable, reason.Draining)
	}},
	{"submit/cut-idempotent-resubmits", "After the balancer was killed, an idempotent task is submitted again under the same id.", must, func(x *scene) {
		s, c := x.client(), x.call("submit", "", script.Call{Idempotent: true})
		id := s.task(c).TaskId
		x.check(id != "", "an idempotent task has no task_id")
		x.crash()
		s = x.submissions()
		s.limits.ServerId = "second"
		equal(x, "task_id", s.accept().task(c).TaskId, id)
		s.complete(c)
	}},
	{"submit/cut-others-fate-unknown", "After a cut, any other task in flight has an unknown fate, and is not sent again.", must, func(x *scene) {
		s, c := x.client(), x.submit()
		s.task(c)
		x.cut()
		x.done(c, "fate_unknown")
		later := x.submit()
		s = x.submissions().accept()
		s.complete(later)
		equal(x, "tasks on the second stream", len(s.tasks), 1)
	}},
	{"submit/slow-reader", "While the balancer does not read, the client still receives outcomes, and loses no task.", must, func(x *scene) {
		s, early := x.client(), x.submit()
		s.task(early)
		resume := make(chan struct{})
		s.pause.Store(&resume)
		calls := x.calls(16, "submit", script.Call{Payload: strings.Repeat("x", 256<<10)}) // four flow-control windows
		marker := x.submit()
		x.op(script.Op{Op: "cancel", Call: script.Call{Number: marker.Number}})
		x.done(marker, "cancelled")
		x.observe()
		s.complete(early)
		close(resume)
		s.complete(calls...)
	}},
	{"submit/heartbeat", "While a task is in flight, the client sends empty frames, and ignores those of the balancer.", must | timed, func(x *scene) {
		x.connect()
		c, s := x.submit(), x.submissions()
		s.limits.HeartbeatIntervalMs = x.millis(200)
		s.accept().task(c)
		for beats := 0; !x.within(duration(x.millis(100)), func() bool { return s.emptyFrames >= 2 }); beats++ {
			x.check(beats < 16, "%d empty frames came in eight intervals", s.emptyFrames)
			s.send(&pb.SubmitStreamResponse{})
		}
		s.complete(c)
	}},
}

var soldOut = &pb.Failure{Reason: "SOLD_OUT", Message: "none left"}

func (x *scene) wantSoldOut(c script.Call) {
	e := x.done(c, "failed")
	x.check(e.Reason == soldOut.Reason && strings.Contains(e.Message, soldOut.Message), "got %s: %q, want {%v}", e.Reason, e.Message, soldOut)
}
