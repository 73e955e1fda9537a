package balance

import (
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// start is the time at which every test begins.
var start = time.Date(2024, 5, 1, 12, 0, 0, 0, time.UTC)

// disconnected describes a worker that was heard until now and does not reconnect.
func disconnected(now time.Time, ses *Session) Leaving {
	return Leaving{Session: ses, Heard: now.Add(1)}
}

// find returns the entry of the task with this ID, or nil.
func (s *State) find(id string) *entry {
	for _, e := range s.tasks.entries {
		if e != nil && e.task.ID == id {
			return e
		}
	}
	return nil
}

func TestMain(m *testing.M) {
	testkit.CollectRarely()
	m.Run()
}

// submitAny passes a task to SubmitForeign or to Submit, whichever takes its kind.
func (s *State) submitAny(now time.Time, t *task.Task) (Ref, error) {
	if t.IsForeign() {
		return s.SubmitForeign(now, t)
	}
	ref, _, err := s.Submit(now, t)
	return ref, err
}
