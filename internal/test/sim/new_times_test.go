package sim

import (
	"context"
	"slices"
	"time"

	"reparto/client"
	"reparto/internal/core/task"
)

var (
	newTimeIsStored = newCheck(inItsTime, "a new time is stored before it is acknowledged")
	newTimeHolds    = newCheck(inItsTime, "no attempt starts before a task's new time")
)

// A newTime is a call of Reschedule, or of RescheduleTasks for the retries of a batch. A task gets at
// most one of the first kind.
type newTime struct {
	span
	bulk  bool
	delay time.Duration
	info  client.TaskInfo
	err   error
}

// giveNewTimes moves scheduled tasks, at any balancer, until ctx ends.
func (w *world) giveNewTimes(ctx context.Context) {
	d, h := diceOf(w.plan.Seed, "rescheduler"), w.history
	for sleep(ctx, d.between(0, time.Second)) {
		s := h.chooseScheduled(d)
		if s == nil {
			continue
		}
		call := newTime{bulk: d.chance(15), delay: pick(d, 0, d.between(time.Second, 15*time.Second))}
		recorded := &newTime{bulk: call.bulk}
		h.locked(func() {
			s.newTime = recorded
			h.movedBatches[s.batch] = h.movedBatches[s.batch] || call.bulk
		})
		limited, cancel := context.WithTimeout(w.ctx, callLimit)
		call.span = h.during(func() {
			to, batch := client.NewTime{Delay: call.delay}, client.Filter{IDPrefix: new(s.batch + ".")}
			if call.bulk {
				_, call.err = w.operator.RescheduleTasks(limited, batch, to, client.RescheduleOptions{RetriesOnly: true})
			} else {
				call.info, call.err = w.operator.Reschedule(limited, s.id, to)
			}
		})
		cancel()
		h.locked(func() {
			*recorded = call
			h.counts["action: reschedule "+reasonOf(call.err)]++
		})
	}
}

// chooseScheduled returns a task of a caller that was last stored as SCHEDULED and has no new time yet, or nil.
func (h *history) chooseScheduled(d dice) *story {
	h.mu.Lock()
	defer h.mu.Unlock()
	var fit []*story
	for _, s := range h.stories {
		if !s.acked || s.batch == "" || s.parent != nil || s.newTime != nil || s.task.Delay == reminderDelay {
			continue
		}
		if versions := h.versionsOf(s.id); len(versions) > 0 && versions[len(versions)-1].state == task.Scheduled {
			fit = append(fit, s)
		}
	}
	if len(fit) == 0 {
		return nil
	}
	return pick(d, fit...)
}

// checkNewTime: a task that was moved waits for its new time, also at another holder. checkWorkStarts sees
// that it starts then.
func (f *findings) checkNewTime(s *story) {
	call := s.newTime
	if call == nil || call.bulk || call.err != nil || call.info.State != client.Scheduled || call.delay == 0 {
		return
	}
	earliest, latest := call.from+call.delay-f.plan.tolerance(), call.to+call.delay+f.plan.tolerance()
	stores := func(v *version) bool {
		return v.from <= call.to && v.state == task.Scheduled && earliest <= v.due && v.due <= latest
	}
	if f.judges(newTimeIsStored, false) && !slices.ContainsFunc(f.history.versionsOf(s.id), stores) {
		f.report(inItsTime, []*story{s}, "the call at %v has succeeded, and its delay of %v is not stored", call.span, call.delay)
	}
	for _, a := range s.attempts {
		movedAgain := !f.oneStretch(s, span{call.from, max(call.to, a.from)}) || f.history.movedBatches[s.batch] && call.info.Attempt > 0
		if a.number > call.info.Attempt && f.judges(newTimeHolds, movedAgain) && a.from < earliest {
			f.report(inItsTime, []*story{s}, "attempt %d starts before its new time, %s", a.number, short(earliest))
		}
	}
}
