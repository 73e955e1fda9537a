package api

import (
	"math"
	"slices"
	"testing"
	"time"
	"uuid"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestMillis_LongDuration_DoesNotOverflow(t *testing.T) {
	for ms, want := range map[int64]time.Duration{
		0: 0, 1: time.Millisecond, -1: -time.Millisecond,
		math.MaxInt64: math.MaxInt64 / 1_000_000 * 1_000_000, math.MinInt64: -(math.MaxInt64 / 1_000_000 * 1_000_000),
	} {
		if got := Millis(ms); got != want {
			t.Errorf("millis(%d) = %d, want %d", ms, got, want)
		}
	}
}

func TestTaskFromWire_AllFields_AreConverted(t *testing.T) {
	l := limits{dispatch.Limits{MaxPayload: 10, DefaultTimeout: time.Minute, MaxTimeout: time.Hour, DefaultMaxAttempts: 3}}
	now := time.Now()
	var got, a, b task.Task
	err := l.task(&got, now, &pb.StreamTask{Function: "f"}, false, 0, 0)
	if err != nil || !got.Deadline.Equal(now.Add(time.Minute)) || got.MaxAttempts != 3 || got.OwnID || got.ID != "" {
		t.Errorf("task %+v, %v: want the defaults and no id", got, err)
	}
	_ = l.task(&a, now, &pb.StreamTask{Function: "f", TaskId: "i", Payload: []byte("x"), MaxAttempts: 9, FailFast: true}, false, time.Hour, time.Second)
	if !a.OwnID || a.MaxAttempts != 9 || !a.FailFast || a.AttemptTimeout != time.Second || !a.Deadline.Equal(now.Add(time.Hour)) {
		t.Errorf("task %+v: want what was given", a)
	}
	_ = l.task(&b, now, &pb.SubmitRequest{Function: "f", TaskId: "i", OptionalText: &pb.SubmitRequest_Text{Text: "x"}}, true, 0, 0)
	if a.Fingerprint != b.Fingerprint {
		t.Error("the same content as text and as payload has two fingerprints")
	}
}

func TestPriorityFromWire_EachValue_IsConverted(t *testing.T) {
	l := limits{dispatch.Limits{DefaultTimeout: time.Minute, DefaultMaxAttempts: 3}}
	for given, want := range map[int32]int{0: 3, 1: 1, 5: 5} {
		for _, f := range []submitFields{&pb.SubmitRequest{Function: "f", Priority: given}, &pb.StreamTask{Function: "f", Priority: given}} {
			var k task.Task
			if err := l.task(&k, time.Now(), f, false, 0, 0); err != nil || k.Priority != want {
				t.Errorf("priority %d became %d, %v; want %d", given, k.Priority, err, want)
			}
		}
	}
}

func TestClaimsFromWire_AllFields_AreConverted(t *testing.T) {
	r := RegistrationFromWire(&pb.Register{Running: []*pb.RunningTask{
		{TaskId: "a", Attempt: 2, Token: 3}, {TaskId: "b", Token: 4, Finished: true}}}, "")
	if want := []dispatch.Claim{{TaskID: "a", Attempt: 2, Token: 3}, {TaskID: "b", Token: 4, Finished: true}}; !slices.Equal(r.Running, want) {
		t.Errorf("claims %+v, want %+v", r.Running, want)
	}
}

func TestFailureFromWire_AllFields_AreConverted(t *testing.T) {
	f := FailureFromWire(&pb.Failure{RetryAfterMs: math.MaxInt64, Retry: true})
	if f.Reason != "HANDLER_ERROR" || f.RetryAfter != math.MaxInt64/time.Millisecond*time.Millisecond || !f.Retry {
		t.Errorf("%+v: want a reason and the longest duration there is", f)
	}
	if f = FailureFromWire(&pb.Failure{Reason: "MINE", RetryAfterMs: 5}); f.Reason != "MINE" || f.RetryAfter != 5*time.Millisecond {
		t.Errorf("%+v: want what was given", f)
	}
	if FailureFromWire(nil) != nil || failureToWire(nil) != nil {
		t.Error("no failure became one")
	}
}

func TestEnqueuingTask_FreshID_UsesTheChecksumOnlyForANewUUID(t *testing.T) {
	in := enqueuing{limits: &limits{dispatch.Limits{MaxPayload: 1000}}, now: time.Now()}
	for id, quick := range map[string]bool{uuid.NewV7().String(): true, "order-1": false} {
		var got task.Task
		if err := in.task(&got, &pb.EnqueueTask{Function: "f", TaskId: id, FreshId: true, Payload: make([]byte, 1000)}); err != nil {
			t.Fatal(err)
		}
		want := got.Content()
		if quick {
			want = got.QuickContent()
		}
		if got.Fingerprint != want {
			t.Errorf("%s has the fingerprint %x, want %x", id, got.Fingerprint, want)
		}
	}
}
