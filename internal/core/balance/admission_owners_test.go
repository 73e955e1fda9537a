package balance

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/balance/quota"
	"reparto/internal/core/task"
)

func ownedTask(owner, id string, bytes int) *task.Task {
	return &task.Task{ID: id, Owner: owner, Function: "f", Payload: make([]byte, bytes), Deadline: start.Add(time.Hour), MaxAttempts: 1}
}

func wantFull(t *testing.T, s *State, tk *task.Task, message string) {
	t.Helper()
	_, _, err := s.Submit(start, tk)
	if full, ok := errors.AsType[*QueueFullError](err); !ok || full.Error() != "the queue is full: at most "+message {
		t.Errorf("%v, want at most %s", err, message)
	}
}

// The limits apply to all waiting and running tasks together. A task that just fits is
// accepted, and an outcome makes room again.
func TestOwnerLimits_Exceeded_RefuseTask(t *testing.T) {
	s := New(Options{})
	s.Quotas.SetLimits(quota.Limits{Tasks: 2}, map[string]quota.Limits{"big": {Bytes: 2*least + 10}, "free": {}})
	ses := s.Join(start, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	mustSubmit(t, s, start, ownedTask("usual", "1", 0))
	mustSubmit(t, s, start, ownedTask("usual", "2", 0))
	wantFull(t, s, ownedTask("usual", "3", 0), "2 tasks without an outcome of principal usual (its tasks_in_flight, or --principal-tasks)")
	mustSubmit(t, s, start, ownedTask("big", "4", 10))
	mustSubmit(t, s, start, ownedTask("big", "5", 0))
	wantFull(t, s, ownedTask("big", "6", 0), fmt.Sprint(2*least+10, " bytes in tasks without an outcome of principal big (its queued_bytes, or --principal-bytes)"))
	for i := range 5 {
		mustSubmit(t, s, start, ownedTask("free", fmt.Sprint("free", i), 0))
		mustSubmit(t, s, start, ownedTask("", fmt.Sprint("nobody", i), 0))
	}
	first := s.Take()[0]
	s.Result(start, ses, &Result{TaskID: first.TaskID, Token: first.Token, Attempt: 1})
	mustSubmit(t, s, start, ownedTask("usual", "3", 0))
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
}

// Durable tasks count too, including those that were restored after a restart.
func TestOwnerLimits_DurableTasks_Count(t *testing.T) {
	s := New(Options{})
	s.Quotas.SetLimits(quota.Limits{Tasks: 2}, nil)
	kept := ownedTask("o", "1", 0)
	kept.Durable = &task.Durable{TTL: time.Hour, Retention: time.Hour}
	mustSubmit(t, s, start, kept)
	old := ownedTask("o", "2", 0)
	old.Durable = kept.Durable
	s.Restore(start, &task.Record{Task: *old, Seq: 9, State: task.Queued, Enqueued: start, Due: start}, start)
	wantFull(t, s, ownedTask("o", "3", 0), "2 tasks without an outcome of principal o (its tasks_in_flight, or --principal-tasks)")
	ref, _ := s.Find("2")
	s.Cancel(start, ref, task.CancelClientGone)
	mustSubmit(t, s, start, ownedTask("o", "3", 0))
	s.Writes.Changes(nil)
	if forget := s.Writes.Unwritten(start); len(forget) != 1 || forget[0] != "1" {
		t.Fatalf("%q are forgotten, want the new one", forget)
	}
	mustSubmit(t, s, start, ownedTask("o", "4", 0))
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
}
