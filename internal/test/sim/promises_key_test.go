package sim

import (
	"slices"
	"time"

	"reparto/gen/reason"
)

var (
	inTheirOrder   = newCheck(strictOrder, "the tasks of a key start in their order")
	oneAtATime     = newCheck(strictOrder, "the tasks of a key run one at a time")
	olderStaysOut  = newCheck(latestWins, "no older task starts after a newer one")
	hasReplacement = newCheck(replacedBySure, "a replaced task has a newer one that is sure to run")
	noSecondTask   = newCheck(firstIsKept, "no task is stored beside an unfinished one")
	firstIsRight   = newCheck(firstIsKept, "a dropped task is answered with an unfinished one")
)

// A line is the tasks of one key.
type line struct{ function, owner, key string }

func (s *story) line() line { return line{s.task.Function, s.owner, s.task.Key} }

// precedes reports whether s is surely older than o.
func (f *findings) precedes(s, o *story) bool {
	together := s.request == o.request && s.place < o.place && o.acked && f.history.calm(span{s.sent.from - time.Second, s.sent.to}, anyFault)
	return s.acked && (s.sent.to < o.sent.from || together && s.task.Function != latest)
}

// lines returns the tasks of a function by their keys.
func (f *findings) lines(function string) map[line][]*story {
	all := map[line][]*story{}
	for _, s := range f.history.stories {
		if s.task.Function == function {
			all[s.line()] = append(all[s.line()], s)
		}
	}
	return all
}

// overtaken returns an attempt of older that starts after one of newer has, or nil.
func (f *findings) overtaken(older, newer *story) *attempt {
	for _, a := range older.attempts {
		excused := time.Duration(0)
		if f.stale(a) {
			excused = f.unaware()
		}
		began := a.from
		if f.plan.keyMaxRunning(older.line()) != 1 { // both may be assigned, and then wait in different workers
			began = f.assigned(a)
		}
		if len(newer.attempts) > 0 && began > newer.attempts[0].from+excused {
			return a
		}
	}
	return nil
}

// checkStrictOrder: the tasks of a key start in their order, one at a time, apart from an attempt that
// was given up while it ran.
func (f *findings) checkStrictOrder() {
	for _, tasks := range f.lines(strict) {
		f.checkRunning(oneAtATime, attemptsOf(tasks), func(span) int { return 1 })
		for _, older := range tasks {
			for _, newer := range tasks {
				if len(newer.attempts) == 0 || !f.precedes(older, newer) {
					continue
				}
				excused := f.history.predatesSetback(older) || !f.firstStretch(older, newer.attempts[0].from)
				a := f.overtaken(older, newer)
				if f.judges(inTheirOrder, excused) && a != nil && f.firstStretch(older, a.from) {
					f.report(strictOrder, []*story{older, newer}, "%s starts after %s", older.id, newer.id)
				}
			}
		}
	}
}

// checkLatestWins: under keep-latest or a debounce, an older task never starts after a newer one of
// its key has. Only the end of a delay, and a retry of that very ID, make it new.
func (f *findings) checkLatestWins() {
	for _, function := range []string{latest, debounced} {
		for _, tasks := range f.lines(function) {
			for _, older := range tasks {
				for _, newer := range tasks {
					if !f.precedes(older, newer) || older.task.Delay > 0 && newer.sent.from <= older.sent.to+older.task.Delay+f.plan.tolerance() {
						continue
					}
					if moved := older.newTime; moved != nil && moved.delay > 0 && older.task.Delay > 0 {
						continue // its delay ends later
					}
					if len(newer.attempts) > 0 {
						f.checkStaysOut(older, newer)
					}
				}
			}
		}
	}
}

func (f *findings) checkStaysOut(older, newer *story) {
	h, started := f.history, newer.attempts[0].from
	retried := func(by moment) bool { return !f.firstStretch(older, by) && h.may(retriesByID, older, span{0, by}) }
	hasSaved := f.storedBy(older, started, func(v *version) bool { return v.hasSaves })
	unknown := h.predatesSetback(older) || !f.storedOnce(older)
	if !f.judges(olderStaysOut, unknown || hasSaved || retried(started)) {
		return
	}
	a := f.overtaken(older, newer)
	if a != nil && !f.continues(a) && !retried(a.from) {
		f.report(latestWins, []*story{older, newer}, "%s starts after %s", older.id, newer.id)
	}
}

// checkReplacedBySure: a task is replaced only by one that is at least as sure to run. A submitted task
// is that only once it has started.
func (f *findings) checkReplacedBySure(s *story) {
	v, seen := s.lastOutcome()
	if !seen || s.submitted || reasonOf(v.Err) != string(reason.Superseded) {
		return
	}
	replaces := func(o *story) bool {
		renewed := o.task.Delay > 0 || !f.firstStretch(o, v.to) || f.history.mayHaveLost(o)
		sure := (!o.submitted || len(o.attempts) > 0 || !f.quiet(o.sent)) && (!o.task.Manual || s.task.Manual || len(o.answers) > 0)
		return o != s && sure && o.sent.from < f.history.at(v.Finished)+f.plan.tolerance() && (renewed || !f.precedes(o, s))
	}
	f.judges(hasReplacement, false)
	if line := f.lines(s.task.Function)[s.line()]; !slices.ContainsFunc(line, replaces) {
		f.report(replacedBySure, []*story{s, line[len(line)-1]}, "%s was replaced, and no newer task of its key is sure to run", s.id)
	}
}

// checkFirstIsKept: under keep-first, a task is answered with another exactly while its key has an
// unfinished one. That one is stored, and does not end because its own caller leaves.
func (f *findings) checkFirstIsKept(s *story) {
	if s.task.Unique != "" { // its value decides; see checkUnique
		return
	}
	h, slack := f.history, f.plan.tolerance()
	if s.acked && s.task.Function == first && len(s.after) == 0 {
		for _, o := range f.lines(first)[s.line()] {
			v, seen := o.lastOutcome()
			excused := !f.lastStretch(o, s.sent.from) || h.mayHaveLost(o)
			if seen && f.precedes(o, s) && f.judges(noSecondTask, excused) && h.at(v.Finished) > s.sent.to+slack {
				f.report(firstIsKept, []*story{o, s}, "%s was stored while %s was unfinished", s.id, o.id)
			}
		}
	}
	if s.firstID == "" {
		return
	}
	o := h.byID[s.firstID]
	if o == nil || o.line() != s.line() || s.task.Function != first {
		f.report(firstIsKept, []*story{s}, "%s was answered with %s", s.id, s.firstID)
		return
	}
	about := []*story{o, s}
	v, seen := o.lastOutcome()
	outdated := seen && !f.lastStretch(o, v.from) // it was retried, and deleted before its next outcome was seen
	sameStretch := f.judges(firstIsRight, outdated || !f.lastStretch(o, s.sent.from))
	switch {
	case len(s.attempts) > 0 && f.arrivedOnce(s):
		f.report(firstIsKept, about, "%s was dropped, and has run", s.id)
	case !seen && f.settled && !o.submitted && !f.mayBeGone(o, f.length):
		f.report(firstIsKept, about, "%s was not stored", o.id)
	case !seen || !sameStretch:
	case h.at(v.Finished) < s.sent.from-slack && f.quiet(o.sent):
		f.report(firstIsKept, about, "%s had ended before", o.id)
	case reasonOf(v.Err) == string(reason.TaskCancelled) && !h.may(cancels, o, always):
		f.report(firstIsKept, about, "%s has ended with its caller", o.id)
	}
}
