package scheduler

import (
	"context"
	"errors"
	"slices"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// step records the outcomes of a schedule's tasks, decides about its due ticks, enqueues at
// most one task, and plans the next step. It returns the schedule; nil after an error.
func (s *Scheduler) step(ctx context.Context, id string) *schedule.Schedule {
	var now time.Time
	var delay time.Duration
	var foreign, repeated bool
	rank, recalling := first, s.recallOf(id)
	stored, err := s.transact(ctx, id, func(t *transaction) (err error) {
		if t.unreadable != nil || !t.Exists() {
			return t.unreadable
		}
		if foreign, err = s.observe(ctx, t.Schedule); err != nil {
			return err
		}
		if now = s.Now(); s.opt.Delay != nil {
			delay = s.opt.Delay(t.Function)
			s.setDelay(id, delay)
		}
		if rank = s.newRanking().of(id, t.Function); rank != first {
			delay += backupDelay
		}
		if recalling.cancelled || foreign && rank == first {
			back := s.stepAside()
			repeated, err = s.recall(ctx, t.Schedule, &recalling)
			if back(); err != nil {
				return err
			}
		} else {
			recalling = recall{}
		}
		if due := t.NextDue(); len(t.Waiting) > 0 || !due.IsZero() && !due.After(now) {
			if err := s.releaseStranded(ctx, t.Schedule); err != nil {
				return err
			}
		}
		t.Advance(now.Add(-delay), s.opt.Grace)
		if run, ok := t.Take(); ok {
			return s.start(ctx, t, run)
		}
		return nil
	})
	if repeated && err == nil {
		recalling = recall{}
	}
	s.setRecall(id, recalling)
	if ctx.Err() == nil {
		s.setProblem(ctx, id, err)
	}
	if err != nil {
		s.plan(id, s.Now().Add(retryPause))
		return nil
	}
	s.setRank(id, rank)
	switch due := stored.NextDue(); {
	case due.IsZero() || rank > backup && due.After(now):
	case rank == first && due.After(now):
		s.plan(id, due) // the delay may be shorter by then
	default:
		s.plan(id, due.Add(delay))
	}
	if len(stored.Decided) > 0 { // to watch the new task, and for further waiting runs
		s.plan(id, s.Now())
	} else if foreign && (rank == first || len(stored.Waiting) > 0) {
		s.plan(id, s.Now().Add(pollPause))
	}
	return stored
}

// start writes the task of a run together with the schedule, or marks the run as skipped. After
// an error, such as a full queue, the run is still to be decided.
func (s *Scheduler) start(ctx context.Context, t *transaction, run schedule.Run) error {
	made, err := s.makeTask(&t.Definition, run)
	if err != nil {
		t.Skip(run, schedule.SkippedRefused, err.Error())
		return nil
	}
	defer s.stepAside()()
	if run.Overlap == schedule.CancelRunning {
		if err := s.cancelOthers(ctx, t.Schedule, made.ID); err != nil {
			return err
		}
	}
	with := t.Clone()
	with.Enqueued(s.Now(), run)
	swap, err := t.swapTo(with)
	if err != nil {
		return err
	}
	batch := []dispatch.Enqueuing{{Task: made, Swap: swap}}
	s.backend.Enqueue(context.WithoutCancel(ctx), batch) // as in transact
	err = batch[0].Err
	_, refused := errors.AsType[*dispatch.RefusedError](err)
	switch {
	case batch[0].First() != nil:
		t.Skip(run, schedule.SkippedOverlap, err.Error())
	case refused:
		t.Skip(run, schedule.SkippedRefused, err.Error())
	case err == nil && batch[0].Existed, errors.Is(err, dispatch.ErrIDConflict):
		t.Skip(run, schedule.SkippedExists, "") // if another balancer was first, this is not written either
	case err != nil:
		return err
	default:
		t.Schedule, t.body = with, swap.To
	}
	return nil
}

// cancelOthers cancels the unfinished tasks of a schedule, except keep and those of a former
// owner: putting a schedule gives no right to cancel the tasks of another principal.
func (s *Scheduler) cancelOthers(ctx context.Context, of *schedule.Schedule, keep string) error {
	for _, id := range of.Active {
		if id == keep {
			continue
		}
		r, err := s.backend.Task(ctx, id)
		if err == nil && r.Owner == of.Owner {
			_, err = s.backend.CancelTask(ctx, id)
		}
		if err != nil && !errors.Is(err, dispatch.ErrTaskNotFound) {
			return err
		}
	}
	return nil
}

// observe passes the ends of a schedule's tasks to it. It reports whether one is unfinished at
// another balancer, so that its end will cause no step here.
func (s *Scheduler) observe(ctx context.Context, of *schedule.Schedule) (foreign bool, err error) {
	absent := slices.DeleteFunc(slices.Clone(of.Active), func(id string) bool { return s.watch(of.ID, id) })
	if len(absent) == 0 {
		return false, nil
	}
	states, err := s.backend.StoredStates(ctx, absent)
	if err != nil {
		return false, err
	}
	for _, id := range absent {
		if state := states[id]; state == task.None || state.Terminal() {
			of.Finished(s.Now(), id, state)
		} else {
			foreign = true
		}
	}
	return foreign, nil
}

// watch reports whether this balancer holds a task. Its end then causes a step of the schedule.
func (s *Scheduler) watch(id, taskID string) (held bool) {
	s.mu.Lock()
	held, s.watched[taskID] = s.watched[taskID], true
	s.mu.Unlock()
	if held || len(s.backend.Watch(&waiter{s, id, taskID}, []string{taskID})) == 0 {
		return true
	}
	s.unwatch(taskID)
	return false
}

func (s *Scheduler) unwatch(taskID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.watched, taskID)
}

// waiter waits for one task of the schedule id.
type waiter struct {
	s          *Scheduler
	id, taskID string
}

// Done implements dispatch.Waiter.
func (w *waiter) Done([]dispatch.Finished) {
	w.s.unwatch(w.taskID)
	w.s.plan(w.id, w.s.Now().Add(w.s.afterTask(w.id)))
}
