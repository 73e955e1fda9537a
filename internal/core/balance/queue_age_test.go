package balance

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestOldestAge_AfterABackoff_BeginsWhenTheTaskIsDue(t *testing.T) {
	s, _ := failOnce(t, task.Failure{Reason: "BUSY", Retry: true, RetryAfter: 10 * time.Second})
	if _, _, err := s.Submit(start, &task.Task{ID: "hog", Function: "f", Deadline: start.Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	s.Tick(start.Add(15 * time.Second))
	if f := s.Functions(start.Add(16*time.Second), "", 1)[0]; f.Queued != 1 || f.OldestAge != time.Second {
		t.Errorf("%d tasks are queued for %v; want 1 for 1s", f.Queued, f.OldestAge)
	}
}

func TestOldestAge_WokenRunIsFirst_CountsTheTaskBehindIt(t *testing.T) {
	s, now := New(Options{}), start.Add(time.Hour)
	for id, waited := range map[string]time.Duration{"run": time.Second, "plain": time.Minute} {
		r := &task.Record{State: task.Queued, Enqueued: start, Due: now.Add(-waited)}
		r.Task = task.Task{ID: id, Function: "f", Deadline: now.Add(time.Hour), Durable: &task.Durable{}}
		if id == "run" {
			r.SetRun(task.Run{Place: task.RunPlace{Since: start.UnixNano(), Waits: 1}})
		}
		s.Restore(now, r, now)
	}
	s.Restored()
	if age := s.Functions(now, "", 1)[0].OldestAge; age != time.Minute {
		t.Errorf("got %v, want 1m", age)
	}
}
