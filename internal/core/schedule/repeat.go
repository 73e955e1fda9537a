package schedule

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Repeat records that a task was cancelled in order to run elsewhere, and makes its run the first
// that waits. The new run counts as a trigger at the same time, because its task needs another ID.
func (s *Schedule) Repeat(now time.Time, taskID, why string) {
	_, at, ok := OfTask(taskID)
	if !ok {
		return
	}
	r := Run{Time: at, Cause: Manual, Status: Waiting, Overlap: QueueOne, Message: "repeats " + taskID + ": " + why}
	if s.TaskID(r) == taskID {
		r.Time = at.Add(time.Millisecond)
	}
	s.Finished(now, taskID, task.Cancelled)
	s.Release(taskID, "cancelled and repeated: "+why)
	same := func(other Run) bool { return other.Cause == Manual && other.Time.Equal(r.Time) }
	if !slices.ContainsFunc(s.Waiting, same) && !slices.ContainsFunc(s.History, same) {
		s.Waiting = slices.Insert(s.Waiting, 0, r)
	}
}
