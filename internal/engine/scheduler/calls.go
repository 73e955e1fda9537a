package scheduler

import (
	"context"
	"errors"
	"fmt"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
)

// Errors of calls about schedules. They may also return those of the Backend.
var (
	ErrNotFound   = errors.New("no such schedule")
	ErrReadOnly   = errors.New("the schedule is from the balancer's file of schedules; change it there")
	ErrVersion    = errors.New("the schedule does not have the expected version: it was created, changed or deleted meanwhile; get it again")
	ErrTooMany    = errors.New("the balancer has as many schedules as --max-schedules allows; delete one")
	ErrUnreadable = errors.New("this balancer can't read the stored schedule; use a newer balancer, or delete the schedule")
)

// IfNew is the version of a schedule that does not exist, for Put.
const IfNew = -1

// missing returns an error unless the schedule exists and is readable.
func (t *transaction) missing() error {
	if t.unreadable == nil && !t.Exists() {
		return ErrNotFound
	}
	return t.unreadable
}

// Get returns a schedule.
func (s *Scheduler) Get(ctx context.Context, id string) (*schedule.Schedule, error) {
	t, err := s.read(ctx, id)
	if err != nil {
		return nil, err
	}
	return t.Schedule, t.missing()
}

// PutOptions say how Put treats the stored schedule.
type PutOptions struct {
	IfVersion int64 // the version that it must have, or IfNew; 0: any. With a version, Put renews the count of runs
	Resume    bool  // the definition alone decides whether the schedule is paused
}

// Put creates a schedule or replaces its definition, and returns it once that is on disk.
func (s *Scheduler) Put(ctx context.Context, d schedule.Definition, o PutOptions) (*schedule.Schedule, error) {
	if err := s.checkSize(&d); err != nil {
		return nil, err
	}
	s.mu.Lock()
	loaded := s.loaded
	s.mu.Unlock()
	if !loaded {
		if err := s.load(ctx); err != nil {
			return nil, err
		}
	}
	defer s.plan(d.ID, s.Now()) // also releases a place that was reserved in vain
	return s.transact(ctx, d.ID, func(t *transaction) error {
		switch {
		case t.FileHash != "":
			return ErrReadOnly
		case o != PutOptions{Resume: true} && t.unreadable != nil: // its version and its pause are unknown
			return t.unreadable
		case o.IfVersion != 0 && t.Version != max(o.IfVersion, 0):
			return ErrVersion
		case len(t.body) == 0 && !s.reserve(d.ID):
			return ErrTooMany
		}
		counted := t.Recount(d, o.IfVersion != 0)
		if o.Resume {
			return t.Put(s.Now(), counted, s.Zone)
		}
		return t.PutKeepingPause(s.Now(), counted, s.Zone)
	})
}

func (s *Scheduler) checkSize(d *schedule.Definition) error {
	if len(d.Template) <= s.opt.MaxBytes {
		return nil
	}
	return &task.InvalidError{Field: "schedule.task", Problem: fmt.Sprintf("has %d bytes; at most %d are allowed in a schedule (--max-schedule-bytes)", len(d.Template), s.opt.MaxBytes)}
}

// reserve counts a new schedule, and reports whether it is within the limit.
func (s *Scheduler) reserve(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.known) < s.opt.MaxSchedules {
		s.statsOf(id)
	}
	return s.known[id] != nil
}

// Delete deletes a schedule, also one that can't be read.
func (s *Scheduler) Delete(ctx context.Context, id string) error {
	_, err := s.transact(ctx, id, func(t *transaction) error {
		switch {
		case len(t.body) == 0:
			return ErrNotFound
		case t.FileHash != "":
			return ErrReadOnly
		}
		t.Delete()
		return nil
	})
	return err
}

// Change lets change modify an existing schedule, and returns the schedule once that is on
// disk. If change fails, nothing is stored. It is called again if another balancer has written
// the schedule meanwhile. If a run may start afterwards, Change tries to enqueue its task.
func (s *Scheduler) Change(ctx context.Context, id string, change func(*schedule.Schedule) error) (*schedule.Schedule, error) {
	stored, err := s.transact(ctx, id, func(t *transaction) error {
		if err := t.missing(); err != nil {
			return err
		}
		if _, err := s.observe(ctx, t.Schedule); err != nil {
			return err
		}
		if err := s.releaseStranded(ctx, t.Schedule); err != nil {
			return err
		}
		return change(t.Schedule)
	})
	if err != nil {
		return nil, err
	}
	if !stored.Ready() {
		s.plan(id, s.Now())
	} else if after := s.step(ctx, id); after != nil && after.Exists() {
		stored = after
	}
	return stored, nil
}
