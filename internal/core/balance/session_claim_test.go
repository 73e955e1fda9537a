package balance

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

func joinClaiming(s *State, now time.Time, worker string, claims ...Claim) *Session {
	return s.Join(now, Registration{WorkerID: worker, Functions: []string{"f"}, Slots: 1, Running: claims})
}

// lostTwice returns a state whose task was lost with the worker "one", and waits for "two" to reconnect.
func lostTwice(t *testing.T) (s *State, now time.Time, claims []Claim) {
	t.Helper()
	s, now = New(Options{}), start
	if _, _, err := s.Submit(now, report(time.Hour)); err != nil {
		t.Fatal(err)
	}
	for i, worker := range []string{"one", "two"} {
		now = now.Add(time.Minute)
		s.Tick(now)
		ses := joinClaiming(s, now, worker)
		claims = append(claims, Claim{TaskID: "report", Attempt: i + 1, Token: assignedTo(t, s, now).Token})
		s.Leave(now, Leaving{Session: ses, Heard: now, Broken: i == 1})
	}
	return s, now, claims
}

func wantOnlyOpenAttempt(t *testing.T, s *State, number int) {
	t.Helper()
	e := s.find("report")
	if e.state != task.Running || int(e.current.attempt) != number {
		t.Errorf("the task is %v, with %+v; want attempt %d", e.state, e.current, number)
	}
	for _, a := range e.d.attempts {
		if a.Ended.IsZero() != (a.Number == number) {
			t.Errorf("attempt %d has the end %v", a.Number, a.Ended)
		}
	}
}

func TestClaim_LaterAttemptAwaitsItsWorker_EarlierOneStaysLost(t *testing.T) {
	s, now, claims := lostTwice(t)
	joinClaiming(s, now, "one", claims[0])
	joinClaiming(s, now, "two", claims[1])
	wantOnlyOpenAttempt(t, s, 2)
}

func TestRestore_EarlierAttemptWasReclaimed_AwaitsItsWorker(t *testing.T) {
	s, now, claims := lostTwice(t)
	now = now.Add(time.Minute)
	s.Tick(now)
	joinClaiming(s, now, "one", claims[0])
	wantOnlyOpenAttempt(t, s, 1)

	restarted := New(Options{})
	restarted.Restore(now, s.Writes.Changes(nil)[0].Record, now.Add(time.Minute))
	joinClaiming(restarted, now, "one", claims[0])
	wantOnlyOpenAttempt(t, restarted, 1)
}
