package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/client/schedules"
	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// stallLimit is how long a world without faults may go without progress. It exceeds every delay,
// backoff, lease and handler.
const stallLimit = 3 * time.Minute

// worldSettles also stands for promise 15, since tasks that wait for one another never end.
var worldSettles = newCheck(everyTaskEnds, "all tasks end once the faults have stopped")

// settle lets the cluster finish after the faults have stopped, and reads each task's outcome.
func (w *world) settle() {
	if !w.until(w.resume) {
		w.findings.report(everyTaskEnds, nil, "the cluster does not come back")
		return
	}
	var open []client.TaskInfo
	finished := func() bool {
		all, ok := w.list()
		open = slices.DeleteFunc(all, w.isReminder)
		return ok && len(open) == 0
	}
	settled := w.until(finished)
	crowdedOut := !settled && slices.ContainsFunc(open, w.lacksRoomForChild)
	if !w.findings.judges(worldSettles, crowdedOut) {
		// Promise 16 lets a run wait for memory or for its owner's quota. Reminders would hold both for days.
		settled = w.until(w.cancelReminders) && w.until(finished)
	}
	if !settled {
		w.reportStall(open)
		return
	}
	var stories []*story
	w.history.locked(func() {
		stories = slices.DeleteFunc(slices.Clone(w.history.stories), func(s *story) bool { return s.id == "" })
	})
	for _, s := range stories {
		read := func() bool { return w.finish(s) && w.readInbox(s) && w.readFailedSteps(s) }
		if !s.submitted && !s.foreign && !w.until(read) {
			w.findings.report(everyTaskEnds, []*story{s}, "the task can't be read, or the reminder can't be cancelled")
			return
		}
	}
	w.findings.judges(allGivenBack, false)
	var held string
	if !w.until(func() bool { held = w.held(); return held == "" }) {
		w.findings.report(allIsCounted, nil, "all tasks have ended, but %s", held)
		return
	}
	w.findings.settled = true
}

// until calls done until it returns true. It returns false once no handler has started or ended for
// stallLimit.
func (w *world) until(done func() bool) bool {
	began := time.Since(w.history.start)
	for !done() {
		if time.Since(w.history.start) > max(began, w.history.lastProgress())+stallLimit {
			return false
		}
		sleep(w.ctx, 10*time.Second)
	}
	return true
}

// lastProgress returns when a handler last started or ended, or an answer was taken. Ticks don't count,
// nor do tasks that run again and again, or back off for lack of room.
func (h *history) lastProgress() (last moment) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.stories {
		for _, a := range s.answers {
			if a.err == nil {
				last = max(last, a.to%never)
			}
		}
		for _, a := range s.attempts {
			if s.task.Function != tick && a.number < 50 && !a.wasRefused() {
				last = max(last, a.from, a.to%never)
			}
		}
	}
	return last
}

// resume ends what the operator has begun, once all processes run.
func (w *world) resume() bool {
	var calm bool
	w.history.locked(func() { calm = w.history.calm(span{w.history.now() - 20*time.Second, never}, anyFault) })
	if !calm {
		return false
	}
	for _, function := range w.plan.Functions {
		if w.resumeFunction(w.ctx, function) != nil {
			return false
		}
	}
	err := schedules.New(w.operator).Delete(w.ctx, tick)
	return err == nil || reasonOf(err) == string(reason.ScheduleNotFound)
}

func (w *world) isReminder(t client.TaskInfo) bool { return w.history.at(t.RunAt) > reminderDelay/2 }

// lacksRoomForChild reports whether a full limit has refused a child of a run while the world made no progress.
func (w *world) lacksRoomForChild(t client.TaskInfo) bool {
	h := w.history
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.byID[t.ID]
	if s == nil {
		return false
	}
	limit := w.findings.lackOfRoom(s, span{h.now() - stallLimit, never})
	if limit != "" {
		h.counts["exception: runs end only after reminders have left the "+limit]++
	}
	return limit != ""
}

// cancelReminders reports whether none was left.
func (w *world) cancelReminders() bool {
	all, done := w.list()
	for _, t := range all {
		if w.isReminder(t) {
			_, _ = w.operator.CancelTask(w.ctx, t.ID) // the next list shows the effect
			done = false
		}
	}
	return done
}

// finish reads a task for the last time, and cancels it if it is a reminder.
func (w *world) finish(s *story) bool {
	v, ok := w.get(w.operator, s)
	if !ok || v.missing || v.ended() {
		return ok
	}
	if s.task.Delay == reminderDelay {
		_, _ = w.operator.CancelTask(w.ctx, s.id) // the next read shows the effect
	}
	v, _ = w.get(w.operator, s)
	return v.ended()
}

// held describes what the balancers still count, if anything.
func (w *world) held() string {
	var held []string
	for _, b := range w.balancers {
		s := b.server.Load()
		if s == nil {
			return b.name + " is down"
		}
		held = append(held, leftInAccount(b, s.Memory())...)
		if c, _ := s.Inspect(); c.Queued != 0 || c.Scheduled != 0 || c.Running != 0 || c.Bytes != 0 {
			held = append(held, fmt.Sprintf("%s counts %+v", b.name, c.Counts))
		}
	}
	for number, b := range w.balancers {
		c := w.dial("last look at "+b.name, "ops", number)
		for info, err := range admin.New(c).Workers(w.ctx, "") {
			if err != nil || len(info.Running) > 0 {
				held = append(held, fmt.Sprintf("%s has the assignments %+v of %s (%v)", b.name, info.Running, info.ID, err))
			}
		}
		held = append(held, w.poolProblemsAt(b, c)...)
		c.Close()
	}
	if marks, err := w.endMarks(); len(marks) > 0 || err != nil {
		held = append(held, fmt.Sprintf("the store has the marks %+v (%v)", marks, err))
	}
	return strings.Join(held, "; ")
}

// endMarks returns some of the stored marks of the kind task.EndMark.
func (w *world) endMarks() ([]task.Setting, error) {
	some := task.SettingRange{Kind: task.EndMark, Limit: 3}
	if lone := w.balancers[0].file.Load(); lone != nil {
		return lone.ReadSettings(w.ctx, some)
	}
	return w.store.ReadSettings(w.ctx, some)
}

// reportStall reports tasks that never end, with the balancers' explanations.
func (w *world) reportStall(open []client.TaskInfo) {
	broken, text := everyTaskEnds, fmt.Sprintf("%d tasks make no progress", len(open))
	var stories []*story
	slices.Reverse(open)
	for _, t := range open[:min(len(open), 8)] {
		e, err := w.operator.Explain(w.ctx, t.ID)
		text += fmt.Sprintf("\n  %s %s: %s %v", t.ID, t.State, e.Text, err)
		w.history.locked(func() {
			if s := w.history.byID[t.ID]; s != nil {
				stories = append(stories, s)
			}
		})
	}
	if w.waitForOneAnother(open) {
		broken = noActionDeadlocks
	}
	w.findings.report(broken, stories[:min(len(stories), 3)], "%s", text)
}

// waitForOneAnother reports whether a task that the operator has retried is needed by another one of
// its strict line.
func (w *world) waitForOneAnother(open []client.TaskInfo) (found bool) {
	h := w.history
	h.locked(func() {
		for _, a := range open {
			for _, b := range open {
				first, last := h.byID[a.ID], h.byID[b.ID]
				found = found || first != nil && last != nil && a.Function == strict && first.line() == last.line() &&
					last.needs(first) && h.may(retries, first, always)
			}
		}
	})
	return found
}
