package balance

import (
	"math"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func scheduled(id string, at time.Time, delayed bool) *task.Task {
	t := waitingTask(id, 3, &task.Durable{RunAt: at, Delayed: delayed, TTL: time.Hour, Retention: time.Hour})
	t.Deadline = at.Add(time.Hour)
	return t
}

// A task scheduled for a time of day runs at that time, even if the wall clock is set.
// A delayed task waits for the requested duration. Neither loses any of its time to
// live.
func TestStepped_ScheduledTask_KeepsWallClockTime(t *testing.T) {
	for name, c := range map[string]struct{ by, at, delayed time.Duration }{
		"back":              {-time.Hour, 3 * time.Hour, 2 * time.Hour},
		"forward":           {time.Hour, time.Hour, 2 * time.Hour},
		"forward beyond it": {8 * 24 * time.Hour, time.Minute, 2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s := New(Options{})
			for _, tk := range []*task.Task{scheduled("at", start.Add(2*time.Hour), false), scheduled("delayed", start.Add(2*time.Hour), true)} {
				if _, _, err := s.Submit(start, tk); err != nil {
					t.Fatal(err)
				}
			}
			s.Stepped(start.Add(time.Minute), c.by)
			for id, after := range map[string]time.Duration{"at": c.at, "delayed": c.delayed} {
				e := s.find(id)
				if due := start.Add(after); !e.due.Equal(due) || !e.task.Deadline.Equal(due.Add(time.Hour)) {
					t.Errorf("%s is due at %v until %v, want %v and an hour", id, e.due, e.task.Deadline, due)
				}
				if r := s.Record(e.ref); !r.Due.Equal(start.Add(after+c.by)) || !r.Deadline.Equal(r.Due.Add(time.Hour)) || !r.Enqueued.Equal(start) {
					t.Errorf("the record of %s says %v to %v, enqueued %v", id, r.Due, r.Deadline, r.Enqueued)
				}
			}
			if err := s.Check(); err != nil {
				t.Fatal(err)
			}
			for i, at := range []time.Duration{min(c.at, c.delayed), max(c.at, c.delayed)} {
				s.Tick(start.Add(at - 1))
				if n := s.Counts().Scheduled; n != 2-i {
					t.Errorf("just before %v %d tasks wait, want %d", at, n, 2-i)
				}
				s.Tick(start.Add(at))
				if n := s.Counts().Scheduled; n != 1-i {
					t.Errorf("after %v %d tasks wait, want %d", at, n, 1-i)
				}
			}
		})
	}
}

// Only the first wait for a time of day follows the wall clock; a retry's backoff does
// not.
func TestStepped_Backoff_IsUnchanged(t *testing.T) {
	s := New(Options{Backoff: time.Minute, MaxBackoff: time.Minute})
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	tk := waitingTask("t", 3, &task.Durable{TTL: time.Hour, Retention: time.Hour})
	tk.MaxAttempts = 2
	ref, _, err := s.Submit(start, tk)
	if err != nil {
		t.Fatal(err)
	}
	s.Result(start, ses, &Result{TaskID: "t", Attempt: 1, Token: s.Take()[0].Token, Failure: &task.Failure{Reason: "R", Retry: true}})
	s.Stepped(start.Add(1), -time.Hour)
	if at, _ := s.NextDeadline(); !at.Equal(start.Add(time.Minute)) {
		t.Errorf("the retry comes at %v, want after a minute", at)
	}
	r := s.Record(ref)
	if !r.Due.Equal(start.Add(time.Minute-time.Hour)) || !r.Attempts[0].Started.Equal(start) {
		t.Errorf("the record says %v and %v, want the new time of the wall clock, and the old one for what is past", r.Due, r.Attempts[0].Started)
	}
}

// The retry delay that a worker asks for applies, up to the task's deadline.
func TestRetryAfter_HoldsUpToTheDeadline(t *testing.T) {
	for _, after := range []time.Duration{72 * time.Hour, 167 * time.Hour, 168 * time.Hour, math.MaxInt64} {
		s := New(Options{})
		ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
		tk := waitingTask("t", 3, nil)
		tk.Deadline, tk.MaxAttempts = start.Add(168*time.Hour), 3
		if _, _, err := s.Submit(start, tk); err != nil {
			t.Fatal(err)
		}
		s.Result(start, ses, &Result{TaskID: "t", Attempt: 1, Token: s.Take()[0].Token, Failure: &task.Failure{Reason: "R", Retry: true, RetryAfter: after}})
		effects := s.Take()
		if after >= 168*time.Hour {
			if len(effects) != 1 || effects[0].Outcome.State != task.Failed || effects[0].Outcome.Failure.Reason != "R" {
				t.Errorf("after %v: %+v, want FAILED, since there is no time for another attempt", after, effects)
			}
			continue
		}
		if at, _ := s.NextDeadline(); len(effects) != 0 || !at.Equal(start.Add(after)) {
			t.Errorf("after %v: the retry comes at %v (%+v)", after, at, effects)
		}
	}
}

// Deadlines, attempt timeouts and retention may be as long as a Duration allows.
func TestSubmit_HugeTimes(t *testing.T) {
	const most = math.MaxInt64
	for _, tk := range []*task.Task{
		{ID: "a", Function: "f", Deadline: start.Add(most), AttemptTimeout: most, MaxAttempts: 1},
		{ID: "b", Function: "f", Deadline: start.Add(most).Add(most), AttemptTimeout: most, MaxAttempts: 1,
			Durable: &task.Durable{TTL: most, Retention: most}},
		{ID: "c", Function: "f", Deadline: start.Add(most).Add(most), AttemptTimeout: 1, MaxAttempts: 2,
			Durable: &task.Durable{RunAt: start.Add(time.Hour), TTL: most, Retention: most}},
	} {
		s := New(Options{KeepFor: most})
		ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
		if _, _, err := s.Submit(start, tk); err != nil {
			t.Fatal(err)
		}
		now := start.Add(2 * time.Hour)
		s.Tick(now)
		e := s.Take()
		if len(e) != 1 || e[0].Kind != Assign {
			t.Fatalf("%s: %+v, want it assigned and not ended", tk.ID, e)
		}
		s.Result(now, ses, &Result{TaskID: tk.ID, Attempt: 1, Token: e[0].Token})
		if tk.Durable == nil {
			continue
		}
		c := s.Writes.Changes(nil)
		if r := c[len(c)-1].Record; r.ForgetAt.Sub(r.Finished) != most {
			t.Errorf("%s is kept for %v", tk.ID, r.ForgetAt.Sub(r.Finished))
		}
		s.Writes.Written(now)
		s.Tick(now.Add(time.Second))
		if err := s.Check(); err != nil {
			t.Error(err)
		}
	}
}
