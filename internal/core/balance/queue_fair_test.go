package balance

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// An owner with few tasks waits only briefly beside one with many: each of its tasks
// waits for at most one task of the other.
func TestFairQueue_OwnerWithFewTasks_IsNotDelayed(t *testing.T) {
	s := New(Options{})
	submit := func(owner string, n int) {
		for i := range n {
			mustSubmit(t, s, start, &task.Task{ID: fmt.Sprint(owner, i), Owner: owner, Function: "f", Deadline: start.Add(time.Hour), MaxAttempts: 1})
		}
	}
	submit("heavy", 50_000)
	submit("light", 10)
	var ids []string
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	for len(ids) < 20 {
		for _, e := range s.Take() {
			if e.Kind == Assign {
				ids = append(ids, e.TaskID)
				s.Result(start, ses, &Result{TaskID: e.TaskID, Token: e.Token, Attempt: e.Attempt})
			}
		}
	}
	for i, id := range ids {
		want := fmt.Sprint("heavy", i/2)
		if i%2 == 1 {
			want = fmt.Sprint("light", i/2)
		}
		if id != want {
			t.Fatalf("assigned task %d is %s, want %s: %q", i, id, want, ids)
		}
	}
}

// Durable tasks that wait for a failed store don't block other owners.
func TestFairQueue_StoreDown_DurableOwnerDoesNotBlock(t *testing.T) {
	s := New(Options{})
	mustSubmit(t, s, start, &task.Task{
		ID: "kept", Owner: "a", Function: "f", Deadline: start.Add(time.Hour), MaxAttempts: 1,
		Durable: &task.Durable{TTL: time.Hour, Retention: time.Hour},
	})
	mustSubmit(t, s, start, &task.Task{ID: "live", Owner: "b", Function: "f", Deadline: start.Add(time.Hour), MaxAttempts: 1})
	s.Writes.StoreDown()
	if got := assignmentOrder(t, s, start); len(got) != 1 || got[0] != "live" {
		t.Fatalf("assigned are %q, want the task that needs no store", got)
	}
	s.Writes.StoreUp(start)
	if e := s.Take(); len(e) != 1 || e[0].TaskID != "kept" {
		t.Fatalf("%+v follows when the store is back", e)
	}
}

func TestFunctions_SeveralOwners_ReturnsOldestAge(t *testing.T) {
	s := New(Options{})
	mustSubmit(t, s, start.Add(time.Second), &task.Task{ID: "b", Owner: "b", Function: "f", Deadline: start.Add(time.Hour), MaxAttempts: 1})
	mustSubmit(t, s, start, &task.Task{ID: "a", Owner: "a", Function: "f", Deadline: start.Add(time.Hour), MaxAttempts: 1})
	if got := s.Functions(start.Add(time.Minute), "", 1); got[0].OldestAge != time.Minute || got[0].Queued != 2 {
		t.Fatalf("%+v, want two and the oldest of a minute", got[0])
	}
}

// A large payload costs its owner several turns, so that small tasks of other owners go
// before the owner's next task.
func TestFairQueue_LargePayload_CostsSeveralTurns(t *testing.T) {
	s := New(Options{})
	for i := range 3 {
		mustSubmit(t, s, start, &task.Task{
			ID: fmt.Sprint("large", i), Owner: "large", Function: "f", Payload: make([]byte, 4*turnBytes), Deadline: start.Add(time.Hour), MaxAttempts: 1,
		})
	}
	for i := range 8 {
		mustSubmit(t, s, start, ownedTask("small", fmt.Sprint("small", i), 0))
	}
	got := strings.Join(assignmentOrder(t, s, start), " ")
	want := "large0 small0 small1 small2 small3 small4 large1 small5 small6 small7 large2"
	if got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

// An idle owner accrues no credit.
func TestFairQueue_IdleOwner_AccruesNoCredit(t *testing.T) {
	s := New(Options{})
	for i := range 20 {
		mustSubmit(t, s, start, ownedTask("steady", fmt.Sprint("s", i), 0))
	}
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	done := func() string {
		e := s.Take()[0]
		s.Result(start, ses, &Result{TaskID: e.TaskID, Token: e.Token, Attempt: e.Attempt})
		for s.effects[0].Kind != Assign {
			s.effects = s.effects[1:]
		}
		return e.TaskID
	}
	for range 10 {
		done()
	}
	for i := range 4 {
		mustSubmit(t, s, start, ownedTask("late", fmt.Sprint("l", i), 0))
	}
	var got []string
	for range 8 {
		got = append(got, done())
	}
	if want := "s10 l0 s11 l1 s12 l2 s13 l3"; strings.Join(got, " ") != want {
		t.Errorf("the order is %q, want %s", got, want)
	}
}

// The queues of owners with only one task are dropped, even while other tasks wait.
func TestFairQueue_OwnersWithOneTaskEach_AreDropped(t *testing.T) {
	for _, busy := range []bool{false, true} {
		s := New(Options{})
		ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
		for i := range 20_000 {
			tk := waitingTask(fmt.Sprint("t", i), 3, nil)
			tk.Owner = fmt.Sprint("owner", i)
			if _, _, err := s.Submit(start, tk); err != nil {
				t.Fatal(err)
			}
			if busy && i == 0 {
				continue // this task waits all the time
			}
			for _, e := range s.Take() {
				if e.Kind == Assign {
					s.Result(start, ses, &Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token})
				}
			}
		}
		if n := len(s.functions["f"].queue.byOwner); n > 4*minOwnersToDrop {
			t.Errorf("busy %v: %d queues are kept, of owners with one task each", busy, n)
		}
		if err := s.Check(); err != nil {
			t.Error(err)
		}
	}
}
