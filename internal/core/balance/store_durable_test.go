package balance

import (
	"strings"
	"testing"
	"time"
	"unsafe"

	"reparto/internal/core/task"
)

func report(retention time.Duration) *task.Task {
	t := &task.Task{
		ID: "report", OwnID: true, Function: "f", Payload: []byte("x"), Deadline: start.Add(time.Hour), MaxAttempts: 100,
		Durable: &task.Durable{TTL: time.Hour, Retention: retention},
	}
	t.Fingerprint = t.Content()
	return t
}

// commit writes the changes and returns them.
func commit(t *testing.T, s *State, now time.Time) []task.Change {
	t.Helper()
	changes := s.Writes.Changes(nil)
	s.Writes.Written(now)
	s.Take()
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
	return changes
}

// assignedTo returns the first Assign effect, and marks it as Posted like the
// dispatcher.
func assignedTo(t *testing.T, s *State, now time.Time) Effect {
	t.Helper()
	for _, e := range s.Take() {
		if e.Kind == Assign {
			s.Posted(now, e.Session, e.Token)
			return e
		}
	}
	t.Fatal("nothing was assigned")
	return Effect{}
}

// A kept outcome is returned until KeepFor has passed or the task's retention has
// ended, whichever is earlier, even if Tick was not called meanwhile.
func TestKeptOutcome_RetentionEnded_IsNotReturned(t *testing.T) {
	for _, c := range []struct {
		keep, retention, until time.Duration
	}{
		{time.Minute, time.Second, time.Second},
		{time.Second, time.Minute, time.Second},
	} {
		for _, tick := range []bool{false, true} {
			for _, after := range []time.Duration{c.until - 1, c.until} {
				if c.keep < c.retention && after >= c.until {
					continue // then the store has the outcome
				}
				s := New(Options{KeepFor: c.keep})
				ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
				if _, _, err := s.Submit(start, report(c.retention)); err != nil {
					t.Fatal(err)
				}
				a := assignedTo(t, s, start)
				s.Result(start, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token, Output: []byte("y")})
				commit(t, s, start)
				now := start.Add(after)
				if tick {
					s.Tick(now)
				}
				_, joined, err := s.Submit(now, report(c.retention))
				if err != nil {
					t.Fatal(err)
				}
				if again := !joined; again != (after >= c.until) {
					t.Errorf("kept for %v, forgotten after %v, ticked %v: enqueued after %v it is a new task: %v", c.keep, c.retention, tick, after, again)
				}
			}
		}
	}
}

// The store may delete a task that is not in the tables, or only kept there, but not
// one that waits or runs.
func TestMayForget_WaitingOrRunning_IsFalse(t *testing.T) {
	s := New(Options{})
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	if !s.MayForget("report") {
		t.Error("a task that is not here must stay")
	}
	if _, _, err := s.Submit(start, report(time.Second)); err != nil {
		t.Fatal(err)
	}
	a := assignedTo(t, s, start)
	s.Result(start, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token})
	if s.MayForget("report") {
		t.Error("a task may go whose outcome is not written")
	}
	commit(t, s, start)
	if !s.Knows("report") || !s.MayForget("report") || s.Knows("report") {
		t.Error("a kept outcome must go with its task")
	}
	if _, _, err := s.Submit(start, &task.Task{ID: "report", OwnID: true, Function: "f", Deadline: start.Add(time.Minute), MaxAttempts: 1}); err != nil {
		t.Fatal(err)
	}
	if !s.MayForget("report") || !s.Knows("report") {
		t.Error("a submitted task of that id has nothing to do with it")
	}
}

// Each change gives the first attempt that the store must write. Messages are not
// copied from one record to the next, and after a restart all attempts are written
// again.
func TestChanges_ManyAttempts_NameFirstUnwritten(t *testing.T) {
	s := New(Options{MaxLost: 1000})
	now := start
	ses := s.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	if _, _, err := s.Submit(now, report(time.Hour)); err != nil {
		t.Fatal(err)
	}
	var messages []string
	var last task.Record
	for n := 1; n <= 30; n++ {
		if n > 1 {
			now = now.Add(time.Minute)
			s.Tick(now)
		}
		a := assignedTo(t, s, now)
		if c := commit(t, s, now); len(c) != 1 || c[0].FromAttempt != n || c[0].Resumed {
			t.Fatalf("attempt %d begins: %+v", n, c)
		}
		messages = append(messages, strings.Repeat("m", task.MaxFailureMessage))
		s.Result(now, ses, &Result{TaskID: a.TaskID, Attempt: n, Token: a.Token, Failure: &task.Failure{Reason: "R", Message: messages[n-1], Retry: true}})
		c := commit(t, s, now)
		if len(c) != 1 || c[0].FromAttempt != n || c[0].Resumed {
			t.Fatalf("attempt %d ends: %+v", n, c)
		}
		last = *c[0].Record
		for i, m := range messages {
			if unsafe.StringData(last.Attempts[i].Failure.Message) != unsafe.StringData(m) {
				t.Fatalf("attempt %d: the message of attempt %d was copied", n, i+1)
			}
		}
	}
	again := New(Options{})
	again.Restore(now, &last, now)
	again.Restored()
	again.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	again.Tick(now.Add(time.Minute))
	if c := again.Writes.Changes(nil); len(c) != 1 || c[0].FromAttempt != 1 {
		t.Errorf("after a restart: %+v, want all attempts to be written", c)
	}
}

// The next write includes everything that a failed one should have written.
func TestUnwritten_AttemptsAreWrittenLater(t *testing.T) {
	s := New(Options{MaxLost: 10})
	if _, _, err := s.Submit(start, report(time.Hour)); err != nil {
		t.Fatal(err)
	}
	commit(t, s, start)
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	a := assignedTo(t, s, start)
	s.Writes.Changes(nil)
	s.Writes.Unwritten(start)
	s.Result(start, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token, Failure: &task.Failure{Reason: "R", Retry: true}})
	s.Tick(start.Add(time.Minute))
	if c := s.Writes.Changes(nil); len(c) != 1 || c[0].FromAttempt != 1 || len(c[0].Record.Attempts) != 2 {
		t.Errorf("%+v, want both attempts", c)
	}
}

// An assignment that was not sent does not count as lost when its session leaves.
func TestLeave_UnsentAssignment_CountsNoLoss(t *testing.T) {
	for _, sent := range []bool{false, true} {
		s := New(Options{MaxLost: 1})
		ref, _, err := s.Submit(start, report(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
		if sent {
			assignedTo(t, s, start)
		}
		s.Leave(start, disconnected(start, ses))
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
		r := s.Record(ref)
		if !sent && (r.State != task.Queued || r.LostAttempts != 0 || len(r.Attempts) != 0) {
			t.Errorf("not sent: %+v, want the task as it was", r)
		}
	}
}

// Whatever ends a durable task, all its attempts have an end too.
func TestDurableTask_EndsWhileRunning_EndsItsAttempts(t *testing.T) {
	late := start.Add(2 * time.Hour)
	for name, c := range map[string]struct {
		end    func(*State, Ref, *Session, Effect)
		reason string
	}{
		"expired":   {func(s *State, _ Ref, _ *Session, _ Effect) { s.Tick(late) }, task.CancelDeadline},
		"cancelled": {func(s *State, ref Ref, _ *Session, _ Effect) { s.Cancel(late, ref, task.ReasonCancelled) }, task.ReasonCancelled},
		"late result": {func(s *State, _ Ref, ses *Session, a Effect) {
			s.Result(late, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token, Output: []byte("y")})
		}, ""},
	} {
		for _, awaited := range []bool{false, true} {
			s := New(Options{ReconnectWindow: 3 * time.Hour})
			r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1}
			ses := s.Join(start, r)
			ref, _, err := s.Submit(start, report(time.Hour))
			if err != nil {
				t.Fatal(err)
			}
			a := assignedTo(t, s, start)
			if awaited {
				s.Leave(start, Leaving{Session: ses, Broken: true})
				r.WorkerID = "other"
				ses = s.Join(start, r)
			}
			c.end(s, ref, ses, a)
			last := commit(t, s, late)[0].Record
			if n := len(last.Attempts); n != 1 || !last.State.Terminal() || !last.Attempts[0].Ended.Equal(late) {
				t.Fatalf("%s, awaited %v: %+v", name, awaited, last)
			}
			if f := last.Attempts[0].Failure; c.reason == "" && f != nil || c.reason != "" && (f == nil || f.Reason != c.reason) {
				t.Errorf("%s, awaited %v: the attempt ended with %+v, want %q", name, awaited, f, c.reason)
			}
		}
	}
}

// The result of an earlier attempt also ends the one that still runs.
func TestDurableTask_ResultOfAnEarlierAttempt_EndsTheCurrentOne(t *testing.T) {
	s := New(Options{})
	r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 2}
	ses := s.Join(start, r)
	slow := report(time.Hour)
	slow.AttemptTimeout = time.Second
	if _, _, err := s.Submit(start, slow); err != nil {
		t.Fatal(err)
	}
	first := assignedTo(t, s, start)
	s.Tick(start.Add(time.Second))
	now := start.Add(time.Minute)
	s.Tick(now)
	assignedTo(t, s, now)
	s.Result(now, ses, &Result{TaskID: first.TaskID, Attempt: 1, Token: first.Token, Output: []byte("y")})
	a := commit(t, s, now)[0].Record.Attempts
	if len(a) != 2 || a[0].Failure != nil || a[1].Ended.IsZero() || a[1].Failure == nil || a[1].Failure.Reason != task.CancelSuperseded {
		t.Errorf("%+v; want the result from the first, and the second superseded", a)
	}
}

// After a pause of the process a worker may get a free slot before Tick is called.
func TestQueuedTask_DeadlinePassedBeforeTick_IsNotAssigned(t *testing.T) {
	r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1}
	for _, durable := range []bool{false, true} {
		for _, joins := range []bool{false, true} {
			s := New(Options{})
			ses := s.Join(start, r)
			first := report(time.Hour)
			first.ID = "first"
			if _, _, err := s.Submit(start, first); err != nil {
				t.Fatal(err)
			}
			a := assignedTo(t, s, start)
			late := report(time.Hour)
			if late.Deadline = start.Add(time.Second); !durable {
				late.Durable = nil
			}
			ref, _, err := s.Submit(start, late)
			if err != nil {
				t.Fatal(err)
			}
			if !durable {
				s.Waiter(ref).Receiver = "a client"
			}
			now := start.Add(time.Second)
			if joins {
				r.WorkerID = "other"
				s.Join(now, r)
			} else {
				s.Result(now, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token})
			}
			expired := false
			for _, e := range s.Take() {
				if e.Kind == Assign {
					t.Errorf("durable %v, joins %v: task %s was assigned after its end", durable, joins, e.TaskID)
				}
				expired = expired || e.Kind == Finish && e.TaskID == "report" && e.Outcome.State == task.Expired
			}
			if !expired {
				t.Errorf("durable %v, joins %v: the task has not expired", durable, joins)
			}
			if err := s.Check(); err != nil {
				t.Error(err)
			}
		}
	}
}

// A worker that was considered lost may still send the result: then its attempt no
// longer counts as lost.
func TestLostAttempts_LateResult_UndoesTheLoss(t *testing.T) {
	s := New(Options{})
	r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1}
	ses := s.Join(start, r)
	if _, _, err := s.Submit(start, report(time.Hour)); err != nil {
		t.Fatal(err)
	}
	a := assignedTo(t, s, start)
	s.Leave(start, Leaving{Session: ses})
	if lost := commit(t, s, start)[0].Record.LostAttempts; lost != 1 {
		t.Fatalf("%d attempts are lost, want 1", lost)
	}
	ses = s.Join(start, r)
	s.Result(start, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token, Output: []byte("y")})
	if last := commit(t, s, start)[0].Record; last.State != task.Succeeded || last.LostAttempts != 0 || last.Attempts[0].Failure != nil {
		t.Errorf("%+v; want success, and no lost attempt", last)
	}
}

// A worker loses its connection twice, and has an attempt of each time. It reclaims the
// first one while the balancer still waits for the second: one attempt is not lost
// any more, and the other one never was.
func TestLostAttempts_EarlierAttemptReclaimed_UndoesTheLoss(t *testing.T) {
	s := New(Options{ReconnectWindow: time.Second, Backoff: time.Millisecond})
	r := Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 2}
	ses := s.Join(start, r)
	if _, _, err := s.Submit(start, report(time.Hour)); err != nil {
		t.Fatal(err)
	}
	now := start
	first := assignedTo(t, s, now)
	s.Leave(now, Leaving{Session: ses, Heard: now, Broken: true})
	now = now.Add(2 * time.Second)
	s.Tick(now)
	ses = s.Join(now, r)
	now = now.Add(time.Second)
	s.Tick(now)
	second := assignedTo(t, s, now)
	s.Leave(now, Leaving{Session: ses, Heard: now, Broken: true})
	r.Running = []Claim{{TaskID: first.TaskID, Attempt: 1, Token: first.Token}, {TaskID: first.TaskID, Attempt: 2, Token: second.Token}}
	ses = s.Join(now, r)
	s.Result(now, ses, &Result{TaskID: first.TaskID, Attempt: 1, Token: first.Token, Output: []byte("y")})
	changes := commit(t, s, now)
	if last := changes[len(changes)-1].Record; last.State != task.Succeeded || last.LostAttempts != 0 {
		t.Errorf("%+v; want success, and no lost attempt", last)
	}
}

// A restored task stays in its node journal; one that is revived belongs to this balancer's
// own.
func TestRestore_Journal_StaysWithTheTask(t *testing.T) {
	for _, state := range []task.State{task.Queued, task.Failed} {
		s := New(Options{})
		r := &task.Record{Task: *report(time.Hour), Seq: 1, State: state, Due: start, Enqueued: start, Journal: task.Journal{ID: 7, Epoch: 3}}
		want := r.Journal
		if state.Terminal() {
			s.Revive(start, r)
			want = task.Journal{}
		} else {
			s.Cancel(start, s.Restore(start, r, start), task.ReasonCancelled)
		}
		if c := commit(t, s, start); len(c) != 1 || c[0].Record.Journal != want {
			t.Errorf("a task that was %v: %+v, want journal %+v", state, c, want)
		}
	}
}
