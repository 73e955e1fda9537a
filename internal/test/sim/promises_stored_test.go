package sim

import (
	"slices"
	"time"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// These checks compare what users were told with the writes. A balancer that answers before it stores breaks
// its promise only if it crashes just then; here it is found without that luck.

var (
	storedBeforeAck     = newCheck(oneOutcome, "a task is stored before it is acknowledged")
	storedBeforeShown   = newCheck(oneOutcome, "an outcome is stored before it is shown")
	outcomeHasItsCause  = newCheck(oneOutcome, "a task that is cancelled or expired was asked to be")
	storedBeforeReturns = newCheck(savedOnce, "a step is stored before it returns")
)

// storedBy reports whether the store may have had a version of a task that is accepted, by a moment.
func (f *findings) storedBy(s *story, by moment, accept func(*version) bool) bool {
	return slices.ContainsFunc(f.history.versionsOf(s.id), func(v *version) bool {
		hasArrived := v.from+f.plan.StoreLatency/2 <= by
		wasEarly := slices.ContainsFunc(f.history.earlyLanes[s.id], span{v.from, min(v.to, by)}.has)
		return (hasArrived || wasEarly) && accept(v)
	})
}

func (f *findings) checkStoredFirst(s *story) {
	if s.submitted || s.id == "" {
		return
	}
	about := []*story{s}
	if s.acked && f.judges(storedBeforeAck, false) && !f.storedBy(s, s.sent.to, func(v *version) bool { return v.new }) {
		f.report(oneOutcome, about, "the task was acknowledged before it was stored")
	}
	for _, seen := range s.sights {
		same := func(v *version) bool { return v.state.String() == string(seen.State) }
		if seen.ended() && f.judges(storedBeforeShown, false) && !f.storedBy(s, seen.to, same) {
			f.report(oneOutcome, about, "the outcome seen at %v was not stored yet", seen.span)
		}
	}
	for _, a := range s.answers {
		ended := func(v *version) bool { return v.state.Terminal() }
		if a.to != never && a.err == nil && f.judges(storedBeforeShown, false) && !f.storedBy(s, a.to, ended) {
			f.report(firstAnswerWins, about, "%v was acknowledged before it was stored", a)
		}
	}
	for _, c := range s.calls {
		has := func(v *version) bool { return slices.Contains(v.steps, c.name) }
		isSave := c.kind == step || c.kind == checkpoint || c.kind == waitAny
		if isSave && c.err == nil && f.judges(storedBeforeReturns, false) && !f.storedBy(s, c.to, has) {
			f.report(savedOnce, about, "attempt %d has the %s %s before it was stored", c.attempt, c.kind, c.name)
		}
	}
}

// stepsIn returns the names of the steps among the notes of a change.
func stepsIn(notes []task.Note) (names, cleanUpIDs []string) {
	first := task.StepNotes("", 0, task.MaxSteps-1)
	for _, n := range notes {
		if n.Name < first.From || n.Name >= first.Before {
			continue
		}
		alone := task.Note{Name: new(task.Step).Note(0).Name, Body: n.Body}
		if saves, err := task.ParseSaves([]task.Note{alone}); err == nil {
			names = append(names, saves.Steps[0].Name)
			if !saves.Steps[0].Restart {
				cleanUpIDs = append(cleanUpIDs, saves.CleanUpIDs()...)
			}
		}
	}
	return names, cleanUpIDs
}

// checkCauseOfOutcome: only a cancel, or a deadline, ends an enqueued task as if by one.
func (f *findings) checkCauseOfOutcome(s *story) {
	v, seen := s.lastOutcome()
	if !seen || s.submitted || s.task.Delay == reminderDelay {
		return
	}
	h := f.history
	switch {
	case reasonOf(v.Err) == string(reason.TaskCancelled):
		if f.judges(outcomeHasItsCause, false) && !h.may(cancels, s, span{0, v.to}) {
			f.report(oneOutcome, []*story{s}, "the task is cancelled, and no action has asked for that")
		}
	case v.State == client.Expired:
		deadline := s.sent.from + s.task.Delay + s.task.TTL
		if s.task.TTL == 0 {
			deadline = never
		}
		if !s.task.ExpireAt.IsZero() {
			deadline = h.at(s.task.ExpireAt)
		}
		for _, r := range h.revivals(s) { // each begins the time to live again
			if r.from < v.to && deadline != never {
				deadline = min(deadline, r.from+s.task.TTL)
			}
		}
		const workerIsAhead = time.Second
		if f.judges(outcomeHasItsCause, !f.storedOnce(s)) && h.at(v.Finished) < deadline-workerIsAhead-f.plan.tolerance() {
			f.report(inItsTime, []*story{s}, "the task has expired before its deadline")
		}
	}
}
