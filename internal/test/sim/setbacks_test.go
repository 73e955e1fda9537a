package sim

import (
	"context"
	"slices"
	"strings"
	"time"
)

// setbacks is the fault storeGoesBack: a failover to a standby that lags. It is a feature, since it limits
// what the checks can judge.
const setbacks feature = "setbacks"

// addSetbacks also adds the load whose writes build on earlier ones.
func (p *plan) addSetbacks(d dice) {
	p.several(d)
	p.Features = append(p.Features, failures)
	p.Features = append(p.Features, some(d, []feature{runs, runs, graphs, callbacks, output, backlogs})...)
}

// setStoreBack makes the store lose its last writes, once or twice in the first half of the load.
func (w *world) setStoreBack(ctx context.Context) {
	d := diceOf(w.plan.Seed, string(storeGoesBack))
	for range pick(d, 1, 1, 2) {
		if !sleep(ctx, d.between(time.Second, loadTime/5)) {
			return
		}
		w.loseWrites(d.between(0, pick(d, 100*time.Millisecond, 2*time.Second, 10*time.Second)), pick(d, 0, time.Second, 6*time.Second))
	}
}

// loseWrites fails over to a standby that lacks the writes from now until the end of its lag.
func (w *world) loseWrites(lag, downtime time.Duration) {
	var s standby
	w.amidWrite(func() { s = w.copyStore() })
	sleep(w.ctx, lag)
	w.failOver(s, downtime)
}

// A standby is a copy of the store that receives no further write.
type standby struct {
	promote func()
	copied  span
}

func (w *world) copyStore() (s standby) {
	s.copied = w.history.during(func() { s.promote = w.store.Standby() })
	return s
}

// failOver replaces the store by a standby, and returns after the downtime.
func (w *world) failOver(s standby, downtime time.Duration) {
	h := w.history
	h.count("fault: " + string(storeGoesBack))
	_, stop := w.storeFaultOf(stopStore, w.balancers[0])
	f, mend := h.begin(storeGoesBack, ""), stop()
	promoted := h.during(s.promote)
	h.locked(func() { h.setbacks = append(h.setbacks, span{s.copied.from, promoted.to}) })
	sleep(w.ctx, downtime)
	mend()
	h.heal(f)
}

// beginReopening records that a balancer is down although its process goes on. The caller holds h.mu.
func (h *history) beginReopening(l *life) {
	l.reopening = &fault{span: span{h.now(), never}, kind: down, target: l.name}
	h.faults, h.takeovers = append(h.faults, l.reopening), append(h.takeovers, l.reopening.from)
	h.reopenings = append(h.reopenings, l.reopening.from)
	l.backlogReads = nil // the new balancer knows nothing of them
}

// endReopening ends that, if it has begun. The caller holds h.mu.
func (h *history) endReopening(l *life) {
	if l.reopening != nil {
		l.reopening.to, l.reopening = h.now(), nil
	}
}

var (
	nothingIsDamaged = newCheck(everyTaskEnds, "no balancer leaves a task damaged")
	keptTaskEnds     = newCheck(everyTaskEnds, "a task from before a lost time gets an outcome")
)

// checkNoDamage: no fault of the simulation changes stored data, so all damage is a balancer's.
func (f *findings) checkNoDamage() {
	if damage := f.history.damage; f.judges(nothingIsDamaged, false) && len(damage) > 0 {
		f.report(everyTaskEnds, nil, "%s", strings.Join(damage[:min(len(damage), 3)], "\n"))
	}
}

// applySetbacks corrects the history for what the store has lost: versions, and the ends of pauses and of limits.
func (h *history) applySetbacks() {
	for _, t := range h.storedInOrder {
		for _, v := range t.versions {
			v.setBack = slices.ContainsFunc(h.setbacks, v.overlaps)
		}
	}
	prolong := func(setting *span) {
		if h.crossesSetback(*setting) {
			setting.to = never
		}
	}
	for _, pauses := range h.pauses {
		for i := range pauses {
			prolong(&pauses[i])
		}
	}
	for _, c := range h.limits {
		prolong(&c.span)
	}
}

// crossesSetback reports whether a span meets a lost time, or the moment at which a balancer starts again after it.
func (h *history) crossesSetback(s span) bool {
	return slices.ContainsFunc(h.setbacks, s.overlaps) || slices.ContainsFunc(h.reopenings, s.has)
}

func (s span) has(m moment) bool { return s.from <= m && m <= s.to }

// predatesSetback reports whether a task, or one that it needs, was sent before the store last went back.
func (h *history) predatesSetback(s *story) bool {
	return len(h.setbacks) > 0 && !s.beganAfter(h.setbacks[len(h.setbacks)-1].to)
}

// mayBeOutdated reports whether the store may have lost a version of a task, or an outcome for which that waits.
func (h *history) mayBeOutdated(t *storedTask, v *version, wait span) bool {
	s, awaits := h.byID[t.id], v.awaitsChildren || v.awaitsDependencies
	return h.crossesSetback(span{v.from, wait.to}) || awaits && s != nil && h.predatesSetback(s)
}

// checkAcrossSetbacks checks a task that predates a setback. It must end; its other cases count as excused.
func (f *findings) checkAcrossSetbacks(s *story) {
	h := f.history
	apart := newFindings(f.plan, h)
	apart.length, apart.settled = f.length, f.settled
	apart.checkTask(s)
	for c, n := range apart.tally {
		for range n.judged + n.excused {
			f.judges(c, true)
		}
	}
	if !s.acked || s.submitted || s.parent != nil || !f.settled || h.mayHaveLost(s) {
		return
	}
	if f.plan.Retention <= time.Hour || s.firstID != "" { // it may be gone, or was never stored
		return
	}
	last := s.sights[len(s.sights)-1]
	if f.judges(keptTaskEnds, h.may(deletions, s, always)) && !last.ended() {
		f.report(everyTaskEnds, []*story{s}, "the store had the task when it went back, but it has no outcome")
	}
}

// mayHaveLost reports whether a task was sent in a lost time. A repeat may then have stored it as a new task.
func (h *history) mayHaveLost(s *story) bool { return slices.ContainsFunc(h.setbacks, s.sent.overlaps) }

// beganAfter reports whether a task, its parents and its dependencies were all sent after a moment.
func (s *story) beganAfter(m moment) bool {
	if s.parent != nil {
		return s.parent.beganAfter(m)
	}
	return s.sent.from > m && !slices.ContainsFunc(s.after, func(o *story) bool { return !o.beganAfter(m) })
}
