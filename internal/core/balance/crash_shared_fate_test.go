package balance

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestSharedPeer_IsLost_CountsOnlyIfTheTaskMayBeTheCause(t *testing.T) {
	s, now := New(Options{MaxLost: 10}), time.Unix(1, 0)
	ref, _, err := s.Submit(now, &task.Task{ID: "t", Function: "f", MaxAttempts: 1, Deadline: now.Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	e := s.tasks.get(ref)
	for _, c := range []struct {
		name                      string
		shared, silent, confirmed bool
		lost                      int32
	}{
		{name: "the peer's workers have processes of their own", silent: true},
		{name: "only the link has failed", shared: true},
		{name: "the first death", shared: true, silent: true, lost: 1},
		{name: "the second death", shared: true, silent: true, lost: 2},
		{name: "the third death", shared: true, silent: true, lost: 3},
		{name: "the peer has not confirmed the suspect", shared: true, silent: true, lost: 3},
		{name: "the peer has confirmed it", shared: true, silent: true, confirmed: true, lost: 4},
	} {
		now = now.Add(briefIsolation / 2)
		s.Tick(now)
		peer := Registration{WorkerID: "b:1", Node: "b", Functions: []string{"f"}, Slots: 1, SharedFate: c.shared}
		ses := s.Join(now, peer)
		if token := e.current.token; c.confirmed {
			s.Progress(ses, token, Progress{WorkerID: "b"})
		}
		s.Leave(now, Leaving{Session: ses, Heard: now, Silent: c.silent})
		s.Take()
		if e.lost != c.lost {
			t.Fatalf("%s: %d losses count; want %d", c.name, e.lost, c.lost)
		}
	}
}

// An embedded balancer loads two tasks that were running each time that the application's process crashed. If either
// task may be the cause, the balancer must run them one at a time to find out which, although two slots are free.
func TestRestore_TasksHaveCrashedReplicas_AreStillSuspects(t *testing.T) {
	for name, c := range map[string]struct {
		crashes    int
		lastReason string
		running    int
	}{
		"this replica":                {crashesOfASuspect, task.ReasonWorkerLost, 1},
		"other replicas":              {crashesOfASuspect, task.ReasonPeerLost, 1},
		"too few":                     {crashesOfASuspect - 1, task.ReasonPeerLost, 2},
		"a worker has answered since": {crashesOfASuspect, task.ReasonCancelled, 2},
	} {
		s, now := New(Options{SharedFate: true}), time.Unix(100, 0)
		for i, id := range []string{"a", "b"} {
			last := task.Attempt{
				Number: c.crashes, Token: uint64(i + 1), WorkerID: "gone", Started: now.Add(-time.Second), Ended: now,
				Failure: &task.Failure{Reason: c.lastReason, Retry: true},
			}
			s.Restore(now, &task.Record{
				Task:  task.Task{ID: id, Function: "f", MaxAttempts: 3, Deadline: now.Add(time.Hour), Durable: &task.Durable{}},
				State: task.Queued, Seq: uint64(i + 1), Enqueued: now, Due: now,
				CountedLost: c.crashes, LostAttempts: c.crashes, Attempts: []task.Attempt{last},
			}, now)
		}

		s.Join(now, Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 2})

		if s.Running() != c.running {
			t.Errorf("%s: %d tasks have started, want %d", name, s.Running(), c.running)
		}
	}
}
