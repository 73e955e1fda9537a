package balance

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// stored returns the record of a queued task that was accepted at the given time.
func stored(id string, accepted time.Time) task.Record {
	t := *report(time.Hour)
	t.ID, t.Deadline = id, start.Add(time.Hour)
	return task.Record{Task: t, State: task.Queued, Enqueued: accepted, Due: accepted, Journal: task.Journal{ID: 7, Epoch: 1}}
}

// The tasks of both balancers come in the order in which they were accepted.
func TestAdoption_PagesInAnyOrder_TasksAreInOrderOfAge(t *testing.T) {
	s := New(Options{})
	var records []task.Record
	for i := range 300 {
		if at := start.Add(time.Duration(i) * time.Second); i%3 == 0 {
			own := *report(time.Hour)
			own.ID, own.Deadline = fmt.Sprintf("t%03d", i), start.Add(time.Hour)
			if _, _, err := s.Submit(at, &own); err != nil {
				t.Fatal(err)
			}
		} else {
			records = append(records, stored(fmt.Sprintf("t%03d", i), at))
		}
	}
	commit(t, s, start)
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	now := start.Add(300 * time.Second)
	a := s.Adopt(now)
	for len(records) > 0 {
		n := min(len(records), 64)
		if added, left := a.Add(now, records[:n]); added != n || left != 0 {
			t.Fatalf("%d of %d tasks were added, %d left", added, n, left)
		}
		records = records[n:]
	}
	if s.Writes.Pending() {
		t.Error("adopted tasks are to be written, though the store has them as they are")
	}
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
	ses := s.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	for i := range 300 {
		a := assignedTo(t, s, now)
		if want := fmt.Sprintf("t%03d", i); a.TaskID != want {
			t.Fatalf("%s comes as number %d, want %s", a.TaskID, i, want)
		}
		s.Result(now, ses, &Result{TaskID: a.TaskID, Attempt: 1, Token: a.Token})
	}
}

// An adoption that failed half way is repeated.
func TestAdoption_RepeatedPage_AddsOnlyWhatIsMissing(t *testing.T) {
	s := New(Options{})
	live := &task.Task{ID: "live", OwnID: true, Function: "f", Deadline: start.Add(time.Minute), MaxAttempts: 1}
	ref, _, err := s.Submit(start, live)
	if err != nil {
		t.Fatal(err)
	}
	page := []task.Record{stored("a", start), stored("live", start), stored("b", start)}
	if added, left := s.Adopt(start).Add(start, page[:2]); added != 1 || left != 1 {
		t.Errorf("%d added, %d left; want 1 and 1: a submitted task has the ID of the other", added, left)
	}
	s.Cancel(start, ref, task.ReasonCancelled)
	if added, left := s.Adopt(start).Add(start, page); added != 2 || left != 0 {
		t.Errorf("%d added, %d left; want 2 and 0", added, left)
	}
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
}

// A page that was read before a task completed does not bring the task back.
func TestAdoption_TaskCompletesAfterTheRead_IsNotRestored(t *testing.T) {
	s := New(Options{})
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	adoption, page := s.Adopt(start), []task.Record{stored("a", start)}
	adoption.Add(start, page)
	a := assignedTo(t, s, start)
	commit(t, s, start)
	s.Result(start, ses, &Result{TaskID: "a", Attempt: 1, Token: a.Token})
	commit(t, s, start)
	if added, left := adoption.Add(start, page); added != 0 || left != 0 {
		t.Errorf("%d added, %d left; want none", added, left)
	}
	adoption.End()
	if added, _ := s.Adopt(start).Add(start, page); added != 1 {
		t.Errorf("%d added by a later adoption, want 1", added)
	}
}

// The peer has answered a Hello that did not name the adopted node journal yet.
func TestAdoption_PeerJoinsWithoutClaim_TaskKeepsWaiting(t *testing.T) {
	s := New(Options{})
	r := stored("a", start)
	r.State, r.Attempts = task.Running, []task.Attempt{{Number: 1, Token: 7, WorkerID: "b:1", Started: start}}
	until := start.Add(5 * time.Second)
	s.Adopt(until).Add(start, []task.Record{r})
	s.Join(start, Registration{WorkerID: "b:1", Node: "b", Functions: []string{"f"}, Slots: 1})
	if err := s.Check(); err != nil || s.Writes.Pending() {
		t.Fatalf("the attempt has ended before the claim window; check: %v", err)
	}
	s.Tick(until)
	if a := assignedTo(t, s, until); a.Attempt != 2 {
		t.Errorf("attempt %d is assigned after the claim window, want 2", a.Attempt)
	}
}
