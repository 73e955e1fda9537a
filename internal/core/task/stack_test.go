package task

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestBoundStack_AnyText_IsValidAndKeepsBothEnds(t *testing.T) {
	for _, middle := range []string{"", "\xff", strings.Repeat("é", 5000), "x" + strings.Repeat("😀", 5000), strings.Repeat("a\xff", 3000)} {
		got := BoundStack("first" + middle + "last")
		if len(got) > MaxFailureStack || !utf8.ValidString(got) || !strings.HasPrefix(got, "first") || !strings.HasSuffix(got, "last") {
			t.Errorf("of %d bytes: got %d bytes, %.40q", len(middle), len(got), got)
		}
		if cut := strings.Contains(got, stackGap); cut != (len(middle) > 100) {
			t.Errorf("of %d bytes: marked as cut: %v", len(middle), cut)
		}
	}
	if longest := strings.Repeat("a", MaxFailureStack); BoundStack(longest) != longest {
		t.Error("a stack at the limit was changed")
	}
}

func TestTrimStacks_OverTheLimit_RemovesTheOldest(t *testing.T) {
	shared := &Failure{Reason: "R", Stack: strings.Repeat("a", MaxFailureStack)}
	attempts := []Attempt{{Number: 1}}
	for n := 2; n <= 11; n++ {
		attempts = append(attempts, Attempt{Number: n, Failure: shared})
	}
	if from := TrimStacks(attempts); from != 2 {
		t.Errorf("changed from attempt %d, want 2", from)
	}
	for _, a := range attempts[1:] {
		if kept := a.Stack() != ""; kept != (a.Number > 3) || a.Failure.Reason != "R" {
			t.Errorf("attempt %d: has its stack: %v; reason %q", a.Number, kept, a.Failure.Reason)
		}
	}
	if from := TrimStacks(attempts); from != 0 {
		t.Errorf("the second call changed attempt %d", from)
	}
}

func TestNoRetry_EachEnd_HasItsReason(t *testing.T) {
	ended := func(state State, failed, lost int, f *Failure) Record {
		return Record{Task: Task{MaxAttempts: 3}, State: state, FailedAttempts: failed, LostAttempts: lost, Outcome: Outcome{Attempt: failed + lost, Failure: f}}
	}
	for name, c := range map[string]struct {
		Record
		want NoRetry
	}{
		"final error":             {ended(Failed, 1, 0, &Failure{Reason: "X"}), RetryNotRequested},
		"third failure":           {ended(Failed, 3, 1, &Failure{Reason: "X", Retry: true}), AttemptsUsed},
		"backoff beyond the end":  {ended(Failed, 1, 0, &Failure{Reason: "X", Retry: true}), TimeToLiveEnded},
		"expired after a failure": {ended(Expired, 1, 0, nil), TimeToLiveEnded},
		"lost":                    {ended(Failed, 1, 5, &Failure{Reason: ReasonWorkerLost}), WorkersLost},
		"expired in the queue":    {ended(Expired, 0, 0, nil), 0},
		"refused by the store":    {ended(Failed, 1, 0, &Failure{Reason: ReasonStoreRefused}), 0},
		"cancelled":               {ended(Cancelled, 1, 0, &Failure{Reason: "X"}), 0},
		"in its backoff":          {ended(Scheduled, 1, 0, nil), 0},
	} {
		if got := c.NoRetry(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
