package balance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// assignmentOrder runs the waiting tasks of f one by one, and returns their IDs.
func assignmentOrder(t *testing.T, s *State, now time.Time) (ids []string) {
	t.Helper()
	ses := s.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	for {
		n := len(ids)
		for _, e := range s.Take() {
			if e.Kind == Assign {
				ids = append(ids, e.TaskID)
				s.Result(now, ses, &Result{TaskID: e.TaskID, Token: e.Token, Attempt: e.Attempt})
			}
		}
		if err := s.Check(); err != nil {
			t.Fatal(err)
		}
		if len(ids) == n {
			return ids
		}
	}
}

func waitingTask(id string, priority int, durable *task.Durable) *task.Task {
	return &task.Task{ID: id, Function: "f", Priority: priority, Durable: durable, Deadline: start.Add(24 * time.Hour), MaxAttempts: 1}
}

func mustSubmit(t *testing.T, s *State, now time.Time, tk *task.Task) {
	t.Helper()
	if _, _, err := s.Submit(now, tk); err != nil {
		t.Fatal(err)
	}
}

// Urgent tasks go first, and tasks of one priority in order of arrival, whether durable
// or not. No priority means 3.
func TestPriorityQueues_MixedPriorities_HighestFirst(t *testing.T) {
	s := New(Options{SubmitShare: -1})
	kept := &task.Durable{TTL: time.Hour, Retention: time.Hour}
	for i, p := range []int{5, 3, 1, 0, 2, 1, 4, 5, 3} {
		var d *task.Durable
		if i%2 == 0 {
			d = kept
		}
		mustSubmit(t, s, start.Add(time.Duration(i)*time.Millisecond), waitingTask(fmt.Sprintf("p%d-%d", p, i), p, d))
	}
	got := strings.Join(assignmentOrder(t, s, start.Add(time.Second)), " ")
	if want := "p1-2 p1-5 p2-4 p3-1 p0-3 p3-8 p4-6 p5-0 p5-7"; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

// One step of priority makes up for one Aging: a task that has waited for longer than
// that goes first, so no task starves.
func TestAging_WaitsLonger_GoesBeforeUrgent(t *testing.T) {
	s := New(Options{Aging: time.Minute})
	mustSubmit(t, s, start, waitingTask("idle", task.Idle, nil))
	mustSubmit(t, s, start.Add(4*time.Minute-time.Second), waitingTask("urgent, and within four minutes", task.Urgent, nil))
	mustSubmit(t, s, start.Add(4*time.Minute+time.Second), waitingTask("urgent, and later", task.Urgent, nil))
	got := assignmentOrder(t, s, start.Add(5*time.Minute))
	if want := []string{"urgent, and within four minutes", "idle", "urgent, and later"}; !slices.Equal(got, want) {
		t.Errorf("the order is %q, want %q", got, want)
	}
}

// A delayed task waits for its time, and its age counts from then.
func TestDurableTask_Delayed_RunsWhenDue(t *testing.T) {
	s := New(Options{})
	later := &task.Durable{RunAt: start.Add(time.Hour), TTL: time.Hour, Retention: time.Hour}
	mustSubmit(t, s, start, waitingTask("delayed", 3, later))
	mustSubmit(t, s, start.Add(59*time.Minute), waitingTask("earlier", 3, nil))
	if wake, ok := s.NextDeadline(); !ok || !wake.Equal(later.RunAt) {
		t.Fatalf("the next deadline is %v, want %v", wake, later.RunAt)
	}
	s.Tick(start.Add(time.Hour - time.Nanosecond))
	if c := s.Counts(); c.Scheduled != 1 || c.Queued != 1 {
		t.Fatalf("before its time: %+v", c)
	}
	s.Tick(start.Add(time.Hour))
	mustSubmit(t, s, start.Add(61*time.Minute), waitingTask("after", 3, nil))
	if got, want := assignmentOrder(t, s, start.Add(62*time.Minute)), []string{"earlier", "delayed", "after"}; !slices.Equal(got, want) {
		t.Errorf("the order is %q, want %q", got, want)
	}
}

// A restart does not bring a retry forward: it waits since it was queued again, not
// since its task was accepted.
func TestRestore_RetryAfterFailure_KeepsItsPlace(t *testing.T) {
	s := New(Options{})
	restore := func(id, function string, seq uint64, accepted, due time.Duration, failures int) {
		tk := waitingTask(id, 3, &task.Durable{TTL: time.Hour, Retention: time.Hour})
		tk.Function = function
		s.Restore(start.Add(time.Minute), &task.Record{
			Task: *tk, Seq: seq, State: task.Queued, Enqueued: start.Add(accepted), Due: start.Add(due), FailedAttempts: failures,
		}, start)
	}
	restore("waiting", "a", 2, time.Second, time.Second, 0)
	restore("retried", "b", 1, 0, 2*time.Second, 1)
	s.Restored()
	s.Join(start.Add(time.Minute), Registration{WorkerID: "w", Functions: []string{"a", "b"}, Slots: 1})
	if e := s.Take(); len(e) != 1 || e[0].TaskID != "waiting" {
		t.Errorf("%+v, want the task that has waited longest", e)
	}
}

// A paused function accepts tasks but assigns none.
func TestPause_WaitingTasks_RunAfterResume(t *testing.T) {
	s := New(Options{})
	if s.Pause(start, "f", true) {
		t.Error("the function was paused before the first call")
	}
	mustSubmit(t, s, start, waitingTask("t", 3, nil))
	if got := assignmentOrder(t, s, start); len(got) != 0 {
		t.Fatalf("%q was assigned", got)
	}
	if !s.Pause(start, "f", false) {
		t.Error("it was not paused")
	}
	if e := s.Take(); len(e) != 1 || e[0].Kind != Assign {
		t.Fatalf("%+v follows the end of the pause, want the task assigned", e)
	}
	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
	s.Pause(start, "unknown", true)
	s.Pause(start, "unknown", false)
	if s.functions["unknown"] != nil {
		t.Error("a function that is not paused any more is remembered")
	}
}

// Durable tasks have limits of their own.
func TestQueueLimits_DurableTasks_DoNotCount(t *testing.T) {
	s := New(Options{MaxQueuedTasks: 2, MaxFunctionQueuedTasks: 2, MaxDurableTasks: 3, MaxBytes: 2000})
	kept := &task.Durable{TTL: time.Hour, Retention: time.Hour}
	for i := range 3 {
		mustSubmit(t, s, start, waitingTask(fmt.Sprint("d", i), 3, kept))
	}
	if _, _, err := s.Submit(start, waitingTask("d3", 3, kept)); err == nil || !strings.Contains(err.Error(), "at most 3 durable tasks") {
		t.Errorf("the fourth durable task: %v", err)
	}
	mustSubmit(t, s, start, waitingTask("s0", 3, nil))
	mustSubmit(t, s, start, waitingTask("s1", 3, nil))
	if _, _, err := s.Submit(start, waitingTask("s2", 3, nil)); err == nil {
		t.Error("the third submitted task was accepted")
	}
}

// A task's own backoff stays within its limits, including the jitter.
func TestBackoff_SetByTask_OverridesDefault(t *testing.T) {
	s := New(Options{})
	own := &task.Durable{Backoff: task.Backoff{Initial: time.Second, Multiplier: 3, Maximum: 20 * time.Second, Jitter: 0.5}}
	seen := map[time.Duration]bool{}
	for seq := range uint64(200) {
		for failed, mean := range map[int]time.Duration{1: time.Second, 2: 3 * time.Second, 3: 9 * time.Second, 4: 20 * time.Second, 9: 20 * time.Second} {
			e := &entry{seq: seq, attemptCounts: attemptCounts{failed: int32(failed)}, d: &durable{}, task: task.Task{Durable: own}}
			got := s.backoff(e, 0)
			if got < mean/2 || got > mean*3/2 {
				t.Fatalf("after %d failures the wait is %v, want %v to %v", failed, got, mean/2, mean*3/2)
			}
			seen[got] = true
		}
	}
	if len(seen) < 500 {
		t.Errorf("only %d different waits among 1000", len(seen))
	}
}
