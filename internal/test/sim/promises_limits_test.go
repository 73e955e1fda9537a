package sim

import (
	"cmp"
	"slices"
	"time"

	"reparto/client/admin"
)

var (
	functionRunning = newCheck(limitsHold, "max-running")
	keyRunning      = newCheck(limitsHold, "key-max-running")
	functionRate    = newCheck(limitsHold, "rate")
	keyRate         = newCheck(limitsHold, "key-rate")
)

// checkLimitsHold: limits hold within the scope that they name.
func (f *findings) checkLimitsHold() {
	for function, limits := range f.plan.Limits {
		var all []*attempt
		for l, tasks := range f.lines(function) {
			attempts := attemptsOf(tasks)
			all = append(all, attempts...)
			for _, part := range f.byScope(function, attempts) {
				if most := f.plan.keyMaxRunning(l); most > 0 && function != strict { // that has a promise of its own
					f.checkRunning(keyRunning, part, func(span) int { return most })
				}
			}
			f.checkRate(keyRate, function, attempts, limits.KeyRate)
		}
		for _, part := range f.byScope(function, all) {
			f.checkRunning(functionRunning, part, func(s span) int { return f.maxRunning(function, s) })
		}
		f.checkRate(functionRate, function, all, limits.Rate)
	}
}

func attemptsOf(tasks []*story) (all []*attempt) {
	for _, s := range tasks {
		all = append(all, s.attempts...)
	}
	return all
}

// clusterWide reports whether the limits of a function hold for all balancers together.
func (f *findings) clusterWide(function string) bool {
	return !f.plan.sharesStore() || function != limited || f.plan.Limits[limited].Scope == admin.ScopeCluster
}

// byScope divides attempts into those that count against the same limit.
func (f *findings) byScope(function string, attempts []*attempt) map[*life][]*attempt {
	if f.clusterWide(function) {
		return map[*life][]*attempt{nil: attempts}
	}
	return f.byAssigner(attempts)
}

// byAssigner divides attempts by the life of the balancer that has assigned them. It leaves out those for
// which that is not known: submitted tasks that may have come over the link.
func (f *findings) byAssigner(attempts []*attempt) map[*life][]*attempt {
	parts := map[*life][]*attempt{}
	for _, a := range attempts {
		if v := f.history.assignmentOf(a); v != nil {
			parts[v.by] = append(parts[v.by], a)
		} else if !f.plan.Link {
			parts[a.delivery.from] = append(parts[a.delivery.from], a)
		}
	}
	return parts
}

// maxRunning returns the highest limit that a function may have had within a span; 0 for none.
func (f *findings) maxRunning(function string, s span) (most int) {
	if function != limited {
		return f.plan.Limits[function].MaxRunning
	}
	for _, c := range f.history.limits {
		if c.overlaps(s) {
			if c.maxRunning == 0 {
				return 0
			}
			most = max(most, c.maxRunning)
		}
	}
	return most
}

// checkRunning reports if more attempts run at once than limit allows for the span in which they were
// assigned; 0 allows any number. Each start is a case.
func (f *findings) checkRunning(c *check, attempts []*attempt, limit func(span) int) {
	counts := map[*attempt]span{}
	for _, a := range attempts {
		counts[a] = span{a.from, min(a.to, f.givenUp(a))}
		if f.history.crossesSetback(span{f.assigned(a), a.to}) { // no balancer may know of it
			counts[a] = span{}
		}
	}
	for _, last := range attempts {
		var running []*story
		assigned := span{last.from, last.from}
		for _, a := range attempts {
			if s := counts[a]; s.from <= last.from && last.from < s.to {
				running, assigned.from = append(running, a.story), min(assigned.from, f.assigned(a))
			}
		}
		if most := limit(assigned); most > 0 && f.judges(c, counts[last].to <= last.from) && len(running) > most {
			f.report(c.promise, running, "%d attempts run at %s, and the limit is %d", len(running), short(last.from), most)
		}
	}
}

// checkRate reports a span with more assignments than a rate and its burst allow. Each life of a balancer
// has a burst of its own.
func (f *findings) checkRate(c *check, function string, attempts []*attempt, rate admin.Rate) {
	if rate.Count == 0 {
		return
	}
	var all []moment
	for _, part := range f.byAssigner(attempts) {
		var times []moment
		for _, a := range part {
			if v := f.history.assignmentOf(a); v != nil {
				f.judges(c, f.history.crossesSetback(v.span))
				times = append(times, f.history.at(v.lastAttempt().Started))
			} else if f.judges(c, !f.quiet(span{a.delivery.at, a.delivery.at})) { // else it was delayed on its way
				times = append(times, a.delivery.at+f.plan.skewOf(a.delivery.from.name))
			}
		}
		f.checkSpacing(times, rate, func(s span) bool { return !f.history.crossesSetback(s) })
		all = append(all, times...)
	}
	if f.clusterWide(function) {
		f.checkSpacing(all, rate, func(s span) bool { return f.undisturbed(s, ofBalancers) })
	}
}

// checkSpacing reports the spans that count and have too many of the times.
func (f *findings) checkSpacing(times []moment, rate admin.Rate, counts func(span) bool) {
	const mostCompared = 60
	slices.SortFunc(times, cmp.Compare)
	for i, from := range times {
		for j, to := range times[i:min(len(times), i+mostCompared)] {
			s := span{from, to}
			allowed := rate.Burst + int((s.length()+10*time.Millisecond)*time.Duration(rate.Count)/rate.Per)
			if j+1 > allowed && counts(s) {
				f.report(limitsHold, nil, "%d attempts are assigned within %v, and the rate is %+v", j+1, s, rate)
			}
		}
	}
}
