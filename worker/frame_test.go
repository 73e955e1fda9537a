package worker

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

// poolWith returns a pool with one finished job per token.
func poolWith(t *testing.T, tokens ...uint64) *pool {
	p := newPool(t.Context(), Handlers{"f": echo}, &Options{Slots: 100}, nil)
	for _, token := range tokens {
		j := newJob(p, assignment("f", token), time.Now())
		*p.jobs.Add(token) = j
		p.finish(j)
	}
	return p
}

func tokensOf(f *frame) (tokens []uint64) {
	for _, r := range f.pb.GetTaskResults() {
		tokens = append(tokens, r.GetToken())
	}
	return tokens
}

func TestFrame_ManyAnswers_StaysBelowByteLimit(t *testing.T) {
	p := poolWith(t, 1, 2, 3, 4, 5)
	for token, size := range map[uint64]int{1: 400, 2: 400, 3: 400, 4: 5000, 5: 1} {
		p.find(token).answer.Result = make([]byte, size)
	}
	lim := limits{payload: 1 << 20, message: 1 << 20, frameTasks: 256, frameBytes: 1000}
	f := &frame{}
	for _, want := range [][]uint64{{1, 2}, {3}, {4}, {5}, {}} { // 4 is above the limit, so it has a frame of its own
		f.reset()
		p.take(f, lim)
		got := tokensOf(f)
		if len(got) != len(want) || len(got) > 0 && got[0] != want[0] {
			t.Errorf("took %v, want %v", got, want)
		}
		if size := proto.Size(&f.pb); size > lim.frameBytes && len(got) > 1 {
			t.Errorf("a frame of %v has %d bytes", got, size)
		}
	}
	if !f.empty() {
		t.Error("the last frame is not empty")
	}
}

// No answer may exceed this balancer's limits, even if the limits were higher when the
// handler returned.
func TestTake_ResultAboveALimit_BecomesAFailure(t *testing.T) {
	for what, c := range map[string]struct {
		size int
		lim  limits
		ok   bool
	}{
		"at the payload limit": {1000, limits{payload: 1000, message: 2000}, true},
		"above it":             {1001, limits{payload: 1000, message: 2000}, false},
		"fits the message":     {1000 - 54, limits{payload: 2000, message: 1000}, true},
		"above the message":    {1001 - 54, limits{payload: 2000, message: 1000}, false},
		"of a tiny message":    {1, limits{payload: 2000, message: 10}, false},
		"empty":                {0, limits{payload: 2000, message: 10}, true},
	} {
		c.lim.frameTasks, c.lim.frameBytes = 256, min(c.lim.message, maxFrameBytes)
		p := poolWith(t, 1)
		p.find(1).answer.Result = make([]byte, c.size)
		f := &frame{}
		p.take(f, c.lim)
		r := f.pb.TaskResults[0]
		if c.ok != (r.Failure == nil) || !c.ok && (r.Failure.Reason != reasonResultTooLarge || r.Result != nil) {
			t.Errorf("%s: %v", what, r)
		}
		if c.ok && c.size > 0 && proto.Size(&f.pb) > c.lim.message {
			t.Errorf("%s: a message of %d bytes", what, proto.Size(&f.pb))
		}
	}
}

func TestAnswerBytes_AnyAnswer_IsUpperBound(t *testing.T) {
	long := string(make([]byte, 128))
	for _, a := range []*pb.TaskResult{
		{},
		{TaskId: long, Attempt: -1, Token: 1<<64 - 1, Result: make([]byte, 1<<20)},
		{TaskId: long, Attempt: 1 << 30, Token: 1, Failure: &pb.Failure{Reason: long, Message: string(make([]byte, 8<<10)), Retry: true, RetryAfterMs: -1}},
	} {
		size := proto.Size(&pb.WorkRequest{TaskResults: []*pb.TaskResult{a}})
		if bound := answerBytes(a); size > bound {
			t.Errorf("%d bytes, bound %d", size, bound)
		}
	}
}

func TestLimitsOf_MissingOrExtremeValues_DefaultsOrCaps(t *testing.T) {
	for _, c := range []struct {
		ack  *pb.WorkerLimits
		want limits
	}{
		{nil, limits{3 << 20, 4 << 20, 256, 1 << 20}},
		{&pb.WorkerLimits{MaxPayloadBytes: -1, MaxFrameTasks: -1, MaxMessageBytes: -1}, limits{3 << 20, 4 << 20, 256, 1 << 20}},
		{&pb.WorkerLimits{MaxPayloadBytes: 1, MaxFrameTasks: 1, MaxMessageBytes: 1}, limits{1, 1, 1, 1}},
		{&pb.WorkerLimits{MaxPayloadBytes: 1 << 40, MaxFrameTasks: 1 << 30, MaxMessageBytes: 1 << 40}, limits{1 << 40, 1 << 40, 256, 1 << 20}},
	} {
		if got := limitsOf(c.ack); got != c.want {
			t.Errorf("%v means %+v, want %+v", c.ack, got, c.want)
		}
	}
}
