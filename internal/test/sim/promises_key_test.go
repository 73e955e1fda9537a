package sim

import (
	"slices"
	"time"

	"reparto/client/admin"
	"reparto/gen/reason"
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
		if len(newer.attempts) > 0 && a.from > newer.attempts[0].from+excused {
			return a
		}
	}
	return nil
}

// checkStrictOrder: the tasks of a key start in their order, one at a time, apart from an attempt that
// was given up while it ran.
func (f *findings) checkStrictOrder() {
	for _, tasks := range f.lines(strict) {
		f.checkRunning(strictOrder, tasks, func(span) int { return 1 })
		for _, older := range tasks {
			for _, newer := range tasks {
				if f.precedes(older, newer) && f.overtaken(older, newer) != nil && f.once(older) {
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
					if a := f.overtaken(older, newer); a != nil && !older.continues(a) && f.unique(older) && !f.history.may(retriesByID, older, span{0, a.from}) {
						f.report(latestWins, []*story{older, newer}, "%s starts after %s", older.id, newer.id)
					}
				}
			}
		}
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
		renewed := o.task.Delay > 0 || !f.once(o)
		sure := (!o.submitted || len(o.attempts) > 0 || !f.history.quiet(o.sent)) && (!o.task.Manual || s.task.Manual || len(o.answers) > 0)
		return o != s && sure && o.sent.from < f.history.at(v.Finished)+f.plan.tolerance() && (renewed || !f.precedes(o, s))
	}
	if line := f.lines(s.task.Function)[s.line()]; !slices.ContainsFunc(line, replaces) {
		f.report(replacedBySure, []*story{s, line[len(line)-1]}, "%s was replaced, and no newer task of its key is sure to run", s.id)
	}
}

// checkFirstIsKept: under keep-first, a task is answered with another exactly while its key has an
// unfinished one. That one is stored, and does not end because its own caller leaves.
func (f *findings) checkFirstIsKept(s *story) {
	h, slack := f.history, f.plan.tolerance()
	if s.acked && s.task.Function == first && len(s.after) == 0 {
		for _, o := range f.lines(first)[s.line()] {
			if v, seen := o.lastOutcome(); seen && f.precedes(o, s) && f.once(o) && h.at(v.Finished) > s.sent.to+slack {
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
	switch v, seen := o.lastOutcome(); {
	case len(s.attempts) > 0 && h.quiet(s.sent):
		f.report(firstIsKept, about, "%s was dropped, and has run", s.id)
	case !seen && f.settled && !o.submitted && !f.mayBeGone(o, f.length):
		f.report(firstIsKept, about, "%s was not stored", o.id)
	case !seen || !f.once(o):
	case h.at(v.Finished) < s.sent.from-slack && h.quiet(o.sent):
		f.report(firstIsKept, about, "%s had ended before", o.id)
	case reasonOf(v.Err) == string(reason.TaskCancelled) && !h.may(cancels, o, always):
		f.report(firstIsKept, about, "%s has ended with its caller", o.id)
	}
}

// checkLimitsHold: limits hold within the scope that they name.
func (f *findings) checkLimitsHold() {
	for _, function := range []string{latest, debounced, first} {
		for _, tasks := range f.lines(function) {
			f.checkRunning(limitsHold, tasks, func(span) int { return 1 })
		}
	}
	limits := f.plan.Limits[limited]
	// inAll returns how many times a limit applies, or 0 after an adoption has moved running tasks.
	inAll := func(s span) int {
		switch {
		case limits.Scope == admin.ScopeCluster || f.plan.Balancers == 1:
			return 1
		case f.history.quiet(s):
			return f.plan.Balancers
		}
		return 0
	}
	var all []*story
	for _, tasks := range f.lines(limited) {
		all = append(all, tasks...)
		f.checkRunning(limitsHold, tasks, func(s span) int { return limits.KeyMaxRunning * inAll(s) })
	}
	f.checkRunning(limitsHold, all, func(s span) int { return f.maxRunning(s) * inAll(s) })
	f.checkRate(all, limits.Rate, inAll)
}

// maxRunning returns the highest limit of the limited function under which an attempt may have been
// assigned that starts within a span; 0 for none.
func (f *findings) maxRunning(s span) (most int) {
	if slices.ContainsFunc(f.plan.Workers, func(w workerPlan) bool { return w.Prefetch > 0 }) {
		s.from = 0
	}
	for _, c := range f.history.limits {
		if c.overlaps(span{s.from - time.Second, s.to}) {
			if c.maxRunning == 0 {
				return 0
			}
			most = max(most, c.maxRunning)
		}
	}
	return most
}

// checkRunning reports if more attempts of the tasks run at once than limit allows for the span of
// their starts; 0 allows any number.
func (f *findings) checkRunning(p promise, tasks []*story, limit func(span) int) {
	type run struct {
		span  // until it may have been given up
		story *story
	}
	var runs []run
	for _, s := range tasks {
		for _, a := range s.attempts {
			if !f.stale(a) {
				runs = append(runs, run{span{a.from, min(a.to, f.givenUp(a))}, s})
			}
		}
	}
	for _, last := range runs {
		var running []*story
		starts := span{last.from, last.from}
		for _, r := range runs {
			if r.from <= last.from && last.from < r.to {
				running, starts.from = append(running, r.story), min(starts.from, r.from)
			}
		}
		if most := limit(starts); most > 0 && len(running) > most {
			f.report(p, running, "%d attempts run at %s, and the limit is %d", len(running), short(last.from), most)
		}
	}
}

// checkRate reports a span with more starts than the rate and its burst allow.
func (f *findings) checkRate(tasks []*story, rate admin.Rate, inAll func(span) int) {
	if rate.Count == 0 || slices.ContainsFunc(f.plan.Workers, func(w workerPlan) bool { return w.Prefetch > 0 }) {
		return
	}
	var starts []moment
	for _, s := range tasks {
		for _, a := range s.attempts {
			starts = append(starts, a.from)
		}
	}
	slices.Sort(starts)
	for i, from := range starts {
		for j, to := range starts[i:min(len(starts), i+60)] {
			s := span{from, to}
			allowed := rate.Burst + 1 + int((to-from+4*f.plan.StoreLatency)*time.Duration(rate.Count)/rate.Per)
			if j+1 > allowed*inAll(s) && f.history.quiet(s) {
				f.report(limitsHold, nil, "%d attempts start within %v, and the rate is %+v", j+1, s, rate)
			}
		}
	}
}
