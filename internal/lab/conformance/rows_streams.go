package conformance

import (
	"fmt"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var streamRows = []Row{
	{"streams/pieces", "A call that streams has its options, and no task ID. Its pieces come at once and in order, and then its result. An empty response is no piece.", may | announced, func(x *scene) {
		x.connect()
		c := x.call("stream", "", script.Call{
			Idempotent: true, Priority: 2, MaxAttempts: 4, TimeoutMs: 3_600_000, Metadata: map[string]string{"k": "v"},
		})
		s := x.streamCall(c)
		q := s.request
		hasOptions := q.GetPriority() == 2 && q.GetMaxAttempts() == 4 && q.GetMetadata()["k"] == "v"
		x.check(hasOptions && q.GetTimeout().GetSeconds() > 3000, "got {%v}; want the options of the call", q)
		s.send(&pb.StreamCallResponse{})
		s.deliver("a")
		s.deliver("b", "", "c")
		s.succeed()
		x.wantPieces(c, "a", "b", "", "c")
	}},
	{"streams/failure", "A failure or an error of the balancer comes after the pieces before it.", may | announced, func(x *scene) {
		x.connect()
		c := x.call("stream", "", script.Call{Idempotent: true})
		s := x.streamCall(c)
		s.send(pieces("a"))
		s.send(&pb.StreamCallResponse{Outcome: &pb.SubmitResponse{Failure: &pb.Failure{Reason: "WORKER_LOST", Retry: true}}})
		s.end(nil)
		equal(x, "the reason", x.done(c, "failed").Reason, "WORKER_LOST")
		x.wantPieces(c, "a")

		c = x.call("stream", "", script.Call{Idempotent: true})
		s = x.streamCall(c)
		s.send(pieces("b"))
		s.end(x.refusal(codes.Aborted, reason.SendBlocked))
		x.refused(c, codes.Aborted, reason.SendBlocked)
		x.wantPieces(c, "b")
	}},
	{"streams/after-a-piece", "After a piece, even an idempotent task is not submitted again. A cut, or an end without the outcome, is STREAM_BROKEN.", may | announced, func(x *scene) {
		x.connect()
		begun := func(piece string) *streamCall {
			s := x.streamCall(x.call("stream", "", script.Call{Idempotent: true}))
			s.deliver(piece)
			return s
		}
		s := begun("a")
		s.end(nil)
		x.refused(s.call, codes.DataLoss, reason.StreamBroken)
		s = begun("a")
		s.end(x.refusal(codes.Unavailable, reason.Draining))
		x.refused(s.call, codes.Unavailable, reason.Draining)
		s = begun("")
		x.cut()
		x.refused(s.call, codes.DataLoss, reason.StreamBroken)
		equal(x, "further calls", len(x.balancer.streamCalls), 0)
	}},
	{"streams/before-a-piece", "Before a piece, a task is submitted again after DRAINING. After a cut, its fate is unknown unless it is idempotent.", may | announced, func(x *scene) {
		x.connect()
		c := x.call("stream", "", script.Call{})
		x.streamCall(c).end(x.refusal(codes.Unavailable, reason.Draining))
		x.streamCall(c).succeed()

		c = x.call("stream", "", script.Call{})
		x.streamCall(c).end(nil)
		x.done(c, "fate_unknown")

		once := x.call("stream", "", script.Call{})
		x.streamCall(once)
		c = x.call("stream", "", script.Call{Idempotent: true})
		x.streamCall(c).send(&pb.StreamCallResponse{})
		x.cut()
		x.done(once, "fate_unknown")
		x.streamCall(c).succeed()
	}},
	{"streams/leaving", "Leaving the loop ends the call, and so does cancellation.", may | announced, func(x *scene) {
		x.connect()
		s := x.streamCall(x.call("stream", "", script.Call{AfterPiece: "leave"}))
		s.send(pieces("a", "b"))
		x.until("the end of the call", func() bool { return s.over })
		x.done(s.call, "cancelled")
		x.wantPieces(s.call, "a")

		s = x.streamCall(x.call("stream", "", script.Call{}))
		x.op(script.Op{Op: "cancel", Call: script.Call{Number: s.call.Number}})
		x.until("the end of the call", func() bool { return s.over })
		x.done(s.call, "cancelled")
	}},
	{"streams/stalled-loop", "A loop that stalls takes no more than its transport's window. Other calls go on.", may | announced, func(x *scene) {
		submissions := x.client()
		s := x.streamCall(x.call("stream", "", script.Call{AfterPiece: "stall"}))
		s.deliver("a")
		const responses = 512 // of 128 KiB
		large := pieces(slices.Repeat([]string{string(make([]byte, maxItem))}, 8)...)
		for range responses {
			s.replies <- reply[pb.StreamCallResponse]{message: large}
		}
		for before := int64(-1); before != s.sent.Load(); x.observe() {
			before = s.sent.Load()
		}
		x.check(s.sent.Load() < responses/2, "the SDK has taken %d of %d responses", s.sent.Load(), responses)
		submissions.complete(x.submit())
		x.streamCall(x.call("stream", "", script.Call{})).succeed()
	}},
	{"streams/task-id", "A task with an ID is refused, and not sent.", may | announced, func(x *scene) {
		x.connect()
		x.refused(x.call("stream", "a", script.Call{}), codes.InvalidArgument, reason.TaskID)
		equal(x, "calls", len(x.balancer.streamCalls), 0)
	}},
}

// streamCall is a call of StreamCall.
type streamCall struct {
	responder[pb.StreamCallResponse]
	request *pb.SubmitRequest
	call    script.Call
	sent    atomic.Int64 // responses that gRPC has taken
	over    bool         // the call has ended
}

func (s services) StreamCall(q *pb.SubmitRequest, call pb.TaskService_StreamCallServer) error {
	x, ctx := s.x, call.Context()
	replies := make(chan reply[pb.StreamCallResponse], queued)
	c := &streamCall{responder: responder[pb.StreamCallResponse]{x, authorizationOf(ctx), replies}, request: q}
	x.post(func() {
		x.note("sdk", q)
		x.balancer.streamCalls = append(x.balancer.streamCalls, c)
	})
	defer x.post(func() { c.over = true })
	return c.relay(ctx, func(m *pb.StreamCallResponse) error {
		defer c.sent.Add(1)
		return call.Send(m)
	})
}

// streamCall waits for the next StreamCall, which must be that of c, and one that a balancer accepts.
func (x *scene) streamCall(c script.Call) *streamCall {
	s := next(x, "a StreamCall", &x.balancer.streamCalls)
	q := s.request
	equal(x, "the payload", string(q.GetPayload()), c.Payload)
	x.check(q.GetTaskId() == "" && q.GetLinger() == nil, "got {%v}; a balancer refuses task_id and linger", q)
	s.call = c
	return s
}

func pieces(data ...string) *pb.StreamCallResponse {
	m := &pb.StreamCallResponse{}
	for _, d := range data {
		m.Pieces = append(m.Pieces, &pb.Piece{Content: &pb.Piece_Data{Data: []byte(d)}})
	}
	return m
}

// deliver sends pieces in one response, and waits until the loop has them.
func (s *streamCall) deliver(data ...string) {
	want := len(s.x.piecesOf(s.call)) + len(data)
	s.send(pieces(data...))
	s.x.until(fmt.Sprint(want, " pieces"), func() bool { return len(s.x.piecesOf(s.call)) >= want })
}

// succeed sends the result, and waits until the call has returned it.
func (s *streamCall) succeed() {
	s.send(&pb.StreamCallResponse{Outcome: &pb.SubmitResponse{TaskId: "a", Result: []byte(resultOf(s.call)), Attempt: 1}})
	s.end(nil)
	s.x.returned(s.call)
}

func (x *scene) piecesOf(c script.Call) (texts []string) {
	for _, e := range x.driver.items {
		if e.Call == c.Number {
			texts = append(texts, e.Text)
		}
	}
	return texts
}

func (x *scene) wantPieces(c script.Call, want ...string) {
	x.check(slices.Equal(x.piecesOf(c), want), "the loop got the pieces %q; want %q", x.piecesOf(c), want)
}
