package scheduler

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// A task stays at the balancer that has enqueued it. If that one has no worker, the task would hold
// up its schedule until it expires. So a balancer that has a worker recalls it: it cancels the task,
// and repeats the run.

// recallDelay is how long a task must be seen without a worker. One that serves all balancers does
// not connect to all at the same moment.
const recallDelay = 2 * time.Second

// recall is the progress of recalling a schedule's task. The zero value is none.
type recall struct {
	taskID    string
	since     time.Time // when it was first seen without a worker
	cancelled bool      // this balancer has asked for that
}

// recall takes the next step of recalling the oldest task of a schedule, which another balancer
// holds. r is changed, also if there is an error. It returns true if the run is added to the schedule.
func (s *Scheduler) recall(ctx context.Context, of *schedule.Schedule, r *recall) (repeated bool, err error) {
	if !r.cancelled {
		if err := s.cancelWorkerless(ctx, of, r); err != nil || !r.cancelled {
			return false, err
		}
	}
	record, err := s.backend.Task(ctx, r.taskID)
	switch {
	case errors.Is(err, dispatch.ErrTaskNotFound):
	case err != nil || !record.State.Terminal(): // its holder has yet to get the message
		return false, err
	case record.State == task.Cancelled:
		of.Repeat(s.Now(), r.taskID, "its balancer had no worker")
		return true, nil
	}
	*r = recall{}
	return false, nil
}

func (s *Scheduler) cancelWorkerless(ctx context.Context, of *schedule.Schedule, r *recall) error {
	id, err := s.workerless(ctx, of)
	switch {
	case err != nil:
		return err
	case id == "":
		*r = recall{}
	case id != r.taskID:
		*r = recall{taskID: id, since: time.Now()}
	case time.Since(r.since) >= recallDelay:
		s.opt.Log.Warn("a schedule's task waits at a balancer without a worker; it is cancelled, and its run is repeated here", "schedule_id", of.ID, "task_id", id)
		r.cancelled = true
		_, err = s.backend.CancelTask(ctx, id)
	}
	return err
}

// workerless returns the ID of a task that holds up the schedule because no worker can reach its
// balancer, although a task of this one would find one. It is empty if there is none.
func (s *Scheduler) workerless(ctx context.Context, of *schedule.Schedule) (id string, err error) {
	waits := of.Overlap == schedule.Skip || of.Overlap == schedule.QueueOne
	if !waits || len(of.Active) == 0 || s.opt.Serves == nil || !s.opt.Serves(of.Function) {
		return "", nil
	}
	id = of.Active[0]
	// Putting a schedule gives no right to cancel the tasks of another principal.
	if r, err := s.backend.Task(ctx, id); err != nil || r.State != task.Queued || r.Function != of.Function || r.Owner != of.Owner {
		return "", unlessNotFound(err)
	}
	x, err := s.backend.ExplainTask(ctx, id)
	if err != nil || x.Holder != "" || x.Record.State != task.Queued || x.Paused || x.Workers+x.TooSmall+x.Peers > 0 {
		return "", unlessNotFound(err)
	}
	return id, nil
}

func unlessNotFound(err error) error {
	if errors.Is(err, dispatch.ErrTaskNotFound) {
		return nil
	}
	return err
}

// recallOf returns the progress of the last step of a schedule.
func (s *Scheduler) recallOf(id string) (r recall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stats := s.known[id]; stats != nil {
		r = stats.recall
	}
	return r
}

// setRecall keeps the progress for the next step, and plans that.
func (s *Scheduler) setRecall(id string, r recall) {
	s.mu.Lock()
	if stats := s.known[id]; stats != nil {
		stats.recall = r
	}
	s.mu.Unlock()
	if r.taskID != "" {
		s.plan(id, s.Now().Add(recallDelay))
	}
}
