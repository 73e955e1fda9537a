package balance

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// TestSubmitShare_DurableBacklog_LeavesRoom: submitted tasks get their share of the
// assignments beside a backlog of older durable tasks.
func TestSubmitShare_DurableBacklog_LeavesRoom(t *testing.T) {
	for share, want := range map[int]int{50: 50, 0: 50, 20: 20, 80: 80, 100: 100, -1: 0} {
		s := New(Options{SubmitShare: share})
		add := func(n int, durable bool) {
			for i := range n {
				k := newTask(fmt.Sprint(durable, i), 0)
				if durable {
					k.Durable = &task.Durable{TTL: time.Hour, Retention: time.Hour}
				}
				if _, _, err := s.Submit(start, k); err != nil {
					t.Fatal(err)
				}
			}
		}
		add(150, true)
		add(120, false)
		ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
		live := 0
		for range 100 {
			for _, e := range s.Take() {
				if e.Kind == Assign {
					live += btoi(!e.Durable)
					s.Result(start, ses, &Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token})
				}
			}
			if err := s.Check(); err != nil {
				t.Fatal(err)
			}
		}
		if live < want-2 || live > want+2 {
			t.Errorf("share %d: %d of 100 were submitted ones, want about %d", share, live, want)
		}
	}
}

// TestSubmitShare_AcrossFunctions: a worker that offers two functions gives the
// submitted tasks of one function their share beside the durable tasks of the other.
func TestSubmitShare_AcrossFunctions(t *testing.T) {
	s := New(Options{})
	for i := range 100 {
		k := newTask(fmt.Sprint("d", i), 0)
		k.Function, k.Durable = "g", &task.Durable{TTL: time.Hour, Retention: time.Hour}
		if _, _, err := s.Submit(start, k); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 100 {
		if _, _, err := s.Submit(start, newTask(fmt.Sprint("s", i), 0)); err != nil {
			t.Fatal(err)
		}
	}
	s.Join(start, Registration{WorkerID: "w", Functions: []string{"f", "g"}, Slots: 20})
	live := 0
	for _, e := range s.Take() {
		live += btoi(e.Kind == Assign && !e.Durable)
	}
	if live < 9 || live > 11 {
		t.Errorf("%d of 20 were submitted ones, want half", live)
	}
}

// TestAnswers_OfAnotherPrincipal_CountNothing: only a worker of the same principal may
// send a late answer for an attempt or reclaim it.
func TestAnswers_OfAnotherPrincipal_CountNothing(t *testing.T) {
	s := New(Options{})
	join := func(id, principal string, claims ...Claim) *Session {
		return s.Join(start, Registration{WorkerID: id, Principal: principal, Functions: []string{"f"}, Slots: 1, Running: claims})
	}
	ses := join("w1", "alice")
	if _, _, err := s.Submit(start, newTask("t", 0)); err != nil {
		t.Fatal(err)
	}
	token := s.Take()[0].Token
	s.Leave(start, disconnected(start, ses))
	r := &Result{TaskID: "t", Attempt: 1, Token: token, Output: []byte("forged")}
	s.Result(start, join("w2", "mallory"), r)
	s.Result(start, join("w3", "mallory", Claim{TaskID: "t", Attempt: 1, Token: token}), r)
	for _, e := range s.Take() {
		if e.Kind == Finish {
			t.Fatalf("ended as %+v", e.Outcome)
		}
	}
	s.Result(start, join("w4", "alice"), &Result{TaskID: "t", Attempt: 1, Token: token, Output: []byte("true")})
	if effects := s.Take(); len(effects) != 1 || string(effects[0].Outcome.Result) != "true" {
		t.Errorf("the worker's own answer led to %+v", effects)
	}
}
