package scheduler

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// transaction is a schedule that is being changed.
type transaction struct {
	*schedule.Schedule
	body []byte // as it is in the store
	// unreadable is why body can't be decoded. The Schedule then appears not to exist.
	unreadable error
}

// swapTo returns the swap that stores a schedule in place of the one that was read.
func (t *transaction) swapTo(to *schedule.Schedule) (*task.Swap, error) {
	body, err := to.Encode()
	return &task.Swap{Kind: task.Schedule, Name: t.ID, From: t.body, To: body}, err
}

func (s *Scheduler) decode(id string, body []byte) *transaction {
	decoded, err := schedule.Decode(id, body, s.Zone)
	if err != nil {
		decoded, err = &schedule.Schedule{Definition: schedule.Definition{ID: id}}, fmt.Errorf("%w: %v", ErrUnreadable, err)
	}
	return &transaction{decoded, body, err}
}

func (s *Scheduler) read(ctx context.Context, id string) (*transaction, error) {
	page, err := s.backend.ReadSettings(ctx, task.SettingRange{Kind: task.Schedule, From: id, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(page) == 0 || page[0].Name != id {
		return s.decode(id, nil), nil
	}
	return s.decode(id, page[0].Body), nil
}

// transact reads a schedule, lets change modify it, and stores it unless change fails. It
// begins again if another balancer has changed the schedule meanwhile.
func (s *Scheduler) transact(ctx context.Context, id string, change func(*transaction) error) (*schedule.Schedule, error) {
	unlock, err := s.lock(ctx, id)
	if err != nil {
		return nil, err
	}
	defer unlock()
	for {
		t, err := s.read(ctx, id)
		if err != nil {
			return nil, err
		}
		version, stopped := t.Version, t.PausedByFailures
		if err := change(t); err != nil {
			return nil, err
		}
		swap, err := t.swapTo(t.Schedule)
		if err == nil && !bytes.Equal(swap.From, swap.To) {
			swap.Announce = t.Version != version
			// The lock is held until the write has ended, which the store's time limit ensures.
			// Otherwise the next step could miss its result.
			err = s.backend.SwapSetting(context.WithoutCancel(ctx), swap)
		}
		if errors.Is(err, dispatch.ErrChanged) {
			continue
		}
		if err != nil {
			s.plan(id, s.Now()) // the write may take effect nevertheless
			return nil, err
		}
		if t.PausedByFailures && !stopped {
			s.opt.Log.Warn("a schedule is paused because its tasks fail; resume it when the cause is fixed", "schedule", id, "failures", t.PauseAfterFailures)
		}
		s.stored(t.Schedule)
		return t.Schedule, nil
	}
}

// readPage is how many schedules are read at a time.
const readPage = 100

// All yields the schedules whose IDs are greater than after, in order, and ends at the first
// error. One that can't be decoded has only its ID.
func (s *Scheduler) All(ctx context.Context, after string) iter.Seq2[*schedule.Schedule, error] {
	return func(yield func(*schedule.Schedule, error) bool) {
		for {
			page, err := s.backend.ReadSettings(ctx, task.SettingRange{Kind: task.Schedule, From: after + "\x00", Limit: readPage})
			if err != nil {
				yield(nil, err)
				return
			}
			for _, setting := range page {
				if after = setting.Name; !yield(s.decode(setting.Name, setting.Body).Schedule, nil) {
					return
				}
			}
			if len(page) < readPage {
				return
			}
		}
	}
}
