package conformance

import (
	"cmp"
	"fmt"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

// connect starts the balancer and the driver's client.
func (x *scene) connect() {
	x.listen()
	x.op(script.Op{Op: "connect", Connection: x.connection})
}

// call starts a call. It puts the call's number in front of the payload, by which the
// balancer recognizes the task.
func (x *scene) call(op, id string, c script.Call) script.Call {
	x.driver.calls++
	c.Number, c.Function = x.driver.calls, cmp.Or(c.Function, function)
	c.Payload = fmt.Sprint("call-", c.Number, c.Payload)
	x.op(script.Op{Op: op, ID: id, Call: c})
	return c
}

func (x *scene) submit() script.Call { return x.call("submit", "", script.Call{}) }

func (x *scene) calls(n int, op string, c script.Call) []script.Call {
	calls := make([]script.Call, n)
	for i := range calls {
		calls[i] = x.call(op, "", c)
	}
	return calls
}

// done waits for the end of a call, which must be of that kind; "" is success.
func (x *scene) done(c script.Call, kind string) *script.Event {
	e := event(x, "the end of call", x.driver.done, c.Number)
	equal(x, fmt.Sprint("the kind of call ", c.Number), e.Kind, kind)
	return e
}

func resultOf(c script.Call) string { return fmt.Sprint("result-", c.Number) }

func (x *scene) returned(calls ...script.Call) {
	for _, c := range calls {
		equal(x, "the result", x.done(c, "").Result, resultOf(c))
	}
}

func (x *scene) refused(c script.Call, code codes.Code, why reason.Reason) *script.Event {
	e := x.done(c, "no_verdict")
	equal(x, "the code", e.Code, int(code))
	equal(x, "the reason", e.Reason, string(why))
	return e
}

// submissions is a SubmitStream, and what the client has sent on it.
type submissions struct {
	*stream[pb.SubmitStreamRequest, pb.SubmitStreamResponse]
	// limits is what accept sends; a row may change it before.
	limits   *pb.ClientLimits
	accepted bool

	tasks               map[string]*pb.StreamTask // by payload
	inFlight, cancelled map[uint64]bool
	emptyFrames         int
}

// submissions waits for the client's next stream.
func (x *scene) submissions() *submissions {
	s := &submissions{
		stream: next(x, "a SubmitStream", &x.balancer.clients),
		tasks:  map[string]*pb.StreamTask{}, inFlight: map[uint64]bool{}, cancelled: map[uint64]bool{},
		limits: &pb.ClientLimits{
			MaxPayloadBytes: 3 << 20, MaxMessageBytes: 16 << 20, MaxFrameTasks: 256, MaxInFlight: 65536,
			ServerId: "first", MaxTimeoutMs: 86_400_000, Features: x.balancer.features(),
		},
	}
	s.read(s.record)
	return s
}

// client starts a client, and returns its stream after one task has passed over it.
func (x *scene) client() *submissions {
	x.connect()
	c := x.submit()
	s := x.submissions().accept()
	s.complete(c)
	return s
}

// record stores a frame, and checks the rules that hold in every row.
func (s *submissions) record(f *pb.SubmitStreamRequest) {
	x := s.x
	x.checkFrame(f, len(f.Tasks), s.limits)
	for _, t := range f.Tasks {
		payload := string(t.Payload) + t.GetText()
		x.check(s.accepted, "the client sent a task before it had the limits")
		x.check(!s.inFlight[t.Number], "two tasks in flight have the number %d", t.Number)
		x.check(s.tasks[payload] == nil, "%.20s was sent twice on one stream", payload)
		s.tasks[payload], s.inFlight[t.Number] = t, true
	}
	for _, number := range f.CancelNumbers {
		s.cancelled[number] = true
	}
	if len(f.Tasks)+len(f.CancelNumbers) == 0 {
		s.emptyFrames++
	}
}

func (s *submissions) accept() *submissions {
	s.accepted = true
	s.send(&pb.SubmitStreamResponse{Limits: s.limits})
	return s
}

// task waits for the task of a call.
func (s *submissions) task(c script.Call) *pb.StreamTask {
	s.until(fmt.Sprint("the task of call ", c.Number), func() bool { return s.tasks[c.Payload] != nil })
	return s.tasks[c.Payload]
}

// answer waits for the task of a call, and sends o as its outcome.
func (s *submissions) answer(c script.Call, o *pb.StreamOutcome) {
	t := s.task(c)
	o.Number, o.TaskId = t.Number, t.TaskId
	delete(s.inFlight, t.Number)
	s.send(&pb.SubmitStreamResponse{Outcomes: []*pb.StreamOutcome{o}})
}

// complete sends a result for each call, and waits until the calls have returned them.
func (s *submissions) complete(calls ...script.Call) {
	for _, c := range calls {
		o := &pb.StreamOutcome{Attempt: 1, WorkerId: workerID, Result: []byte(resultOf(c))}
		if s.task(c).OptionalText != nil {
			o.Result, o.OptionalText = nil, &pb.StreamOutcome_Text{Text: resultOf(c)}
		}
		s.answer(c, o)
	}
	s.x.returned(calls...)
}
