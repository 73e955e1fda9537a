package balance

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"reparto/internal/core/task"
)

// The caller may report all answers of a frame before it takes the effects. Here the
// first answer frees a slot, so that a task is assigned; the next one ends that same
// task, and a new task takes its place in the tables. The Assign effect must still
// describe the first task.
func TestAssign_TaskEndedBeforeTake_DescribesThatTask(t *testing.T) {
	for _, own := range []bool{false, true} {
		s := New(Options{Backoff: time.Second})
		ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 2})
		quick, slow := newTask("quick", 0), newTask("slow", 0)
		slow.AttemptTimeout, slow.OwnID = 10*time.Second, own
		slow.Payload = []byte("slow's")
		submitError(s, quick)
		submitError(s, slow)
		tokens := map[string]uint64{}
		for _, e := range s.Take() {
			tokens[e.TaskID] = e.Token
		}
		now := start.Add(12 * time.Second)
		s.Tick(start.Add(10 * time.Second)) // slow's attempt times out, but keeps its slot
		s.Tick(now)                         // slow's retry is queued
		s.Take()
		s.Result(now, ses, &Result{TaskID: "quick", Attempt: 1, Token: tokens["quick"]})
		s.Result(now, ses, &Result{TaskID: "slow", Attempt: 1, Token: tokens["slow"], Output: []byte("late")})
		other := newTask("other", 0)
		other.Payload = []byte("other's")
		submitError(s, other)
		for _, e := range s.Take() {
			if want := e.TaskID + "'s"; e.Kind == Assign && (string(e.Task.Payload) != want || e.Task.Function != "f" || e.Task.Deadline.IsZero()) {
				t.Errorf("own id %v: %s was assigned as %+v", own, e.TaskID, e.Task)
			}
		}
	}
}

// A worker is lost, reconnects and reclaims its task, again and again. Each claim
// undoes one loss and no more, and an attempt that timed out does not count as lost.
func TestClaim_RepeatedLosses_UndoesOneLossEach(t *testing.T) {
	s := New(Options{MaxLost: 2, Backoff: time.Second})
	now := start
	k := newTask("t", 0)
	k.AttemptTimeout, k.MaxAttempts, k.Deadline = 10*time.Second, 5, start.Add(time.Hour)
	reg := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 2}
	ses := s.Join(now, reg)
	submitError(s, k)
	claim := Claim{TaskID: "t", Attempt: 1, Token: s.Take()[0].Token}
	rejoin := func() {
		s.Leave(now, disconnected(now, ses))
		reg.Running = []Claim{claim}
		ses = s.Join(now, reg)
	}
	for range 5 { // lost and reclaimed each time
		rejoin()
		if e := s.find("t"); e == nil || e.state != task.Running || e.lost != 0 || e.current.attempt != 1 {
			t.Fatalf("after a claim: %+v", e)
		}
	}
	now = now.Add(10 * time.Second)
	s.Tick(now) // the attempt times out
	rejoin()
	if e := s.find("t"); e.state != task.Scheduled || e.lost != 0 || len(e.past()) != 1 {
		t.Errorf("claimed after its time: %v, %d lost, %d past attempts", e.state, e.lost, len(e.past()))
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
}

// The outcome has the number of the attempt that produced it: not that of the latest
// attempt, and not the one that the worker sends.
func TestOutcome_SeveralAttempts_HasNumberOfItsAttempt(t *testing.T) {
	for name, answer := range map[string]*Result{
		"output":  {TaskID: "whatever", Attempt: 77, Output: []byte("ok")},
		"failure": {TaskID: "whatever", Attempt: 77, Failure: &task.Failure{Reason: "BROKEN"}},
	} {
		s := New(Options{})
		one := s.Join(start, Registration{WorkerID: "one", Functions: []string{"f"}, Slots: 1})
		submitError(s, newTask("t", 0))
		first := s.Take()[0]
		s.Leave(start, disconnected(start, one))
		two := s.Join(start, Registration{WorkerID: "two", Functions: []string{"f"}, Slots: 1})
		s.Leave(start, disconnected(start, two)) // the second attempt is lost too; then the first is reclaimed
		s.Take()
		one = s.Join(start, Registration{WorkerID: "one", Functions: []string{"f"}, Slots: 1, Running: []Claim{{TaskID: "t", Attempt: 1, Token: first.Token}}})
		answer.Token = first.Token
		s.Result(start, one, answer)
		effects := s.Take()
		if last := effects[len(effects)-1]; last.Kind != Finish || last.Outcome.Attempt != 1 || last.Outcome.WorkerID != "one" {
			t.Errorf("%s: %+v", name, last)
		}
	}
}

// Answers that match no assignment are ignored.
func TestResult_UnknownAssignment_IsIgnored(t *testing.T) {
	s := New(Options{})
	one := s.Join(start, Registration{WorkerID: "one", Functions: []string{"f"}, Slots: 1})
	two := s.Join(start, Registration{WorkerID: "two", Functions: []string{"f"}, Slots: 1})
	submitError(s, newTask("t", 0))
	token := s.Take()[0].Token
	for name, c := range map[string]struct {
		ses *Session
		r   Result
	}{
		"another session's token": {two, Result{TaskID: "t", Attempt: 1, Token: token}},
		"another token":           {one, Result{TaskID: "t", Attempt: 1, Token: token + 1}},
		"an older generation":     {one, Result{TaskID: "t", Attempt: 1, Token: token - 1<<32}},
		"no token":                {one, Result{TaskID: "t", Attempt: 1}},
		"the largest token":       {one, Result{TaskID: "t", Attempt: -1, Token: 1<<64 - 1}},
		"an unknown task":         {one, Result{TaskID: "", Token: 7}},
	} {
		s.Result(start, c.ses, &c.r)
		s.Progress(c.ses, c.r.Token, Progress{Percent: 1})
		if effects := s.Take(); len(effects) > 0 {
			t.Errorf("%s: %+v", name, effects)
		}
		if s.Running() != 1 {
			t.Errorf("%s: %d run, want 1", name, s.Running())
		}
		if err := s.Check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The wait before the next attempt doubles up to its limit, unless the worker asks for
// another one.
func TestBackoff_RepeatedFailures_Doubles(t *testing.T) {
	s := New(Options{Backoff: 100 * time.Millisecond, MaxBackoff: time.Second})
	for n, want := range map[int]time.Duration{
		1: 100 * time.Millisecond, 2: 200 * time.Millisecond, 4: 800 * time.Millisecond, 5: time.Second, 100: time.Second,
	} {
		if got := s.backoff(&entry{attemptCounts: attemptCounts{failed: int32(n)}}, 0); got != want {
			t.Errorf("after %d failures the wait is %v, want %v", n, got, want)
		}
	}
	if got := s.backoff(&entry{attemptCounts: attemptCounts{failed: 50}}, 3*time.Minute); got != 3*time.Minute {
		t.Errorf("a worker that asks for 3m gets %v", got)
	}
	if got := New(Options{Backoff: 5 * time.Second, MaxBackoff: time.Second}).backoff(&entry{attemptCounts: attemptCounts{failed: 1}}, 0); got != time.Second {
		t.Errorf("the first wait is %v, over the bound", got)
	}
}

func TestResult_Snooze_WaitsAndUsesNoAttempt(t *testing.T) {
	s, now := New(Options{Backoff: time.Second}), start
	ses := s.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	k := newTask("t", 0)
	k.MaxAttempts, k.Deadline = 1, start.Add(200*time.Second)
	if err := submitError(s, k); err != nil {
		t.Fatal(err)
	}
	for attempt := 1; attempt <= 4; attempt++ {
		effects := s.Take()
		if len(effects) != 1 || effects[0].Kind != Assign {
			t.Fatalf("before attempt %d: %+v", attempt, effects)
		}
		s.Result(now, ses, &Result{TaskID: "t", Token: effects[0].Token, Failure: &task.Failure{Reason: task.ReasonCancelled, Retry: true, RetryAfter: time.Minute}})
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
		if attempt < 4 {
			s.Tick(now.Add(59 * time.Second))
			if early := s.Take(); len(early) > 0 {
				t.Fatalf("during snooze %d: %+v", attempt, early)
			}
			now = now.Add(time.Minute)
			s.Tick(now)
		}
	}
	// The last snooze would end after the deadline.
	if last := s.Take(); len(last) != 1 || last[0].Outcome.State != task.Failed || last[0].Outcome.Failure.Reason != task.ReasonSnoozed {
		t.Errorf("got %+v, want a failure with SNOOZED", last)
	}
}

// failOnce runs a durable task that has 20 s to live, and returns the record after its failure.
func failOnce(t *testing.T, f task.Failure) (*State, Ref) {
	t.Helper()
	s := New(Options{})
	ses := s.Join(start, Registration{WorkerID: "w1", Slots: 1, Functions: []string{"f"}})
	ref, _, err := s.Submit(start, &task.Task{
		ID: "t1", Function: "f", Deadline: start.Add(20 * time.Second), MaxAttempts: 5,
		Durable: &task.Durable{Backoff: task.Backoff{Initial: 10 * time.Minute, Maximum: time.Hour}},
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Result(start, ses, &Result{TaskID: "t1", Attempt: 1, Token: s.Take()[0].Token, Failure: &f})
	return s, ref
}

func TestResult_RetryAfterTheTimeToLive_SaysWhyNoneFollows(t *testing.T) {
	const why = "not tried again: the next attempt would begin in 10m0s, but the task's time to live ends in 20s"
	for _, message := range []string{"", "busy", strings.Repeat("é", task.MaxFailureMessage/2)} {
		s, ref := failOnce(t, task.Failure{Reason: "BUSY", Message: message, Retry: true})
		r := s.Record(ref)
		f := r.Outcome.Failure
		if r.State != task.Failed || f.Reason != "BUSY" || !f.Retry || r.Attempts[0].Failure.Message != message {
			t.Errorf("got %v with reason %s; want the worker's failure, unchanged in the attempt", r.State, f.Reason)
		}
		if !strings.HasSuffix(f.Message, why) || !strings.HasPrefix(f.Message, message[:min(len(message), 4)]) ||
			len(f.Message) > task.MaxFailureMessage || !utf8.ValidString(f.Message) {
			t.Errorf("the message has %d bytes: %.200q", len(f.Message), f.Message)
		}
	}
}

func TestResult_ReturnedTaskHasALongBackoff_DoesNotWaitForIt(t *testing.T) {
	s, ref := failOnce(t, task.Failure{Reason: task.ReasonCancelled, Retry: true})
	if state, due := s.Where(ref); state != task.Scheduled || due.Sub(start) != firstPause {
		t.Errorf("the task is %v for %v", state, due.Sub(start))
	}
}

func TestRevive_BeforeItsRunTime_WaitsSinceThen(t *testing.T) {
	s, retried := New(Options{}), start.Add(time.Minute)
	s.Revive(retried, &task.Record{
		Task:  task.Task{ID: "t1", Function: "f", Durable: &task.Durable{RunAt: start.Add(time.Hour), TTL: time.Hour}},
		State: task.Cancelled, Enqueued: start,
	})
	if age := s.Functions(retried.Add(time.Second), "", 1)[0].OldestAge; age != time.Second {
		t.Errorf("the oldest task has waited for %v", age)
	}
}
