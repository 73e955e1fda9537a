package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// releaseStranded stops a schedule from waiting for tasks of a function that it no longer names,
// if they can't start. Such a task stays in its queue until it runs, expires or is cancelled.
func (s *Scheduler) releaseStranded(ctx context.Context, of *schedule.Schedule) error {
	if of.Overlap == schedule.Allow || of.Overlap == schedule.CancelRunning { // no run waits for them
		return nil
	}
	for _, id := range slices.Clone(of.Active) {
		why, err := s.stranded(ctx, id, of.Function)
		if err != nil && !errors.Is(err, dispatch.ErrTaskNotFound) {
			return err
		}
		if why != "" {
			of.Release(id, "later runs do not wait for it: "+why)
			s.opt.Log.Warn("a schedule no longer waits for a task of its former function; cancel the task if it must not run", "schedule_id", of.ID, "task_id", id, "reason", why)
		}
	}
	return nil
}

// stranded returns why a task of another function than the given one can't start; empty if it can.
func (s *Scheduler) stranded(ctx context.Context, id, function string) (why string, err error) {
	r, err := s.backend.Task(ctx, id)
	if err != nil || r.Function == function || r.State != task.Queued && r.State != task.Scheduled {
		return "", err
	}
	switch x, err := s.backend.ExplainTask(ctx, id); {
	case err != nil || x.Holder != "" || x.Record.State != r.State:
		return "", err
	case x.Paused:
		return fmt.Sprintf("its function %s is paused", r.Function), nil
	case x.Workers+x.Peers == 0:
		return fmt.Sprintf("its function %s has no worker", r.Function), nil
	}
	return "", nil
}
