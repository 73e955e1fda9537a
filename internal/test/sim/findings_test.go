package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"reparto/internal/engine/link"
)

// A promise is a line of docs/start/promises.md, or another rule that a world checks.
type promise string

const (
	oneOutcome        promise = "1 one outcome"
	inItsTime         promise = "2 in its time"
	noStaleStart      promise = "3 no stale start"
	cancelArrives     promise = "4 a cancel arrives"
	wholeOutput       promise = "5 whole output"
	strictOrder       promise = "6 strict order"
	latestWins        promise = "7 the latest wins"
	replacedBySure    promise = "8 replaced by a sure task"
	firstIsKept       promise = "8 the first is kept"
	limitsHold        promise = "9 limits hold"
	afterDependencies promise = "10 after its dependencies"
	deletableOnceDone promise = "11 a dependency may be deleted"
	repairable        promise = "12 a graph can be repaired"
	waitingJoinRuns   promise = "13 a join that only waits runs"
	bulkIsAtOnce      promise = "14 a bulk action is at once"
	noActionDeadlocks promise = "15 no action deadlocks"
	everyTaskEnds     promise = "16 every task ends"
	troubleStaysApart promise = "17 trouble stays apart"
	troubleIsReported promise = "18 trouble is reported"
	allIsCounted      promise = "19 all is counted and given back"
	callsAreBounded   promise = "20 no call of the store is unbounded"
	noRightOutlives   promise = "21 no call outlives its right"
	savedOnce         promise = "22 a step is saved once"
	oneChild          promise = "23 a name has one child"
	waitsAreTrue      promise = "23 a wait returns what has happened"
	endsWithParent    promise = "24 a child ends with its parent"
	firstAnswerWins   promise = "25 the first answer wins"
	invariant         promise = "the core's invariants"
	harness           promise = "the simulation's own set-up"
)

// findings are the promises that a world has broken, each with its first example.
type findings struct {
	plan    *plan
	history *history
	length  time.Duration // simulated
	settled bool          // all tasks have ended

	mu     sync.Mutex // guards broken
	broken []finding
}

type finding struct {
	promise promise
	text    string
	stories []*story
}

func (f *findings) report(p promise, stories []*story, format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := finding{p, fmt.Sprintf(format, args...), stories}
	if !slices.ContainsFunc(f.broken, func(o finding) bool { return o.promise == p && f.known(o) == f.known(next) }) {
		f.broken = append(f.broken, next)
	}
}

// checkPromises reads the history. The promises 15 and 16 are checked while the world settles.
func (f *findings) checkPromises() {
	for _, s := range f.history.stories {
		for _, check := range []func(*story){
			f.checkOneOutcome, f.checkInItsTime, f.checkNoStaleStart, f.checkCancelArrives, f.checkWholeOutput,
			f.checkReplacedBySure, f.checkFirstIsKept, f.checkAfterDependencies, f.checkDeletableOnceDone, f.checkRepairable,
			f.checkWaitingJoinRuns, f.checkTroubleStaysApart, f.checkSavedOnce, f.checkSleeps, f.checkOneChild, f.checkEndsWithParent,
			f.checkFirstAnswerWins, f.countOutcome,
		} {
			if !s.foreign {
				check(s)
			}
		}
	}
	f.checkStrictOrder()
	f.checkLatestWins()
	f.checkLimitsHold()
	f.checkBulkIsAtOnce()
	f.checkTroubleIsReported()
	f.checkNoRightOutlives()
}

func (f *findings) countOutcome(s *story) {
	if s.refusal != "" {
		f.history.counts["refusal: "+s.refusal]++
	}
	if v, ok := s.lastOutcome(); ok {
		f.history.counts[fmt.Sprintf("outcome: %s %s", v.State, reasonOf(v.Err))]++
	}
}

// tell returns a finding with all that helps to understand it.
func (f *findings) tell(o finding) string {
	lines := []string{fmt.Sprintf("seed %d breaks promise %q: %s", f.plan.Seed, o.promise, o.text)}
	for _, s := range o.stories {
		lines = append(lines, f.history.tell(s))
	}
	for _, fault := range f.history.faults {
		if fault.from < f.length {
			lines = append(lines, fmt.Sprintf("fault %v %s %s", fault.span, fault.target, fault.kind))
		}
	}
	return strings.Join(append(lines, f.plan.String()), "\n")
}

// The functions below say what the faults excuse. Each check is strict where they excuse nothing.

func anyFault(*fault) bool { return true }

// calm reports whether no fault that counts overlaps a span.
func (h *history) calm(within span, counts func(*fault) bool) bool {
	return !slices.ContainsFunc(h.faults, func(f *fault) bool { return f.overlaps(within) && counts(f) })
}

// recovery is how long after a fault its effects may last: a lease, a claim window and reconnections.
const recovery = time.Minute

// quiet reports whether a span is free of faults and their effects.
func (h *history) quiet(s span) bool { return h.calm(span{s.from - recovery, s.to}, anyFault) }

// givenUp returns the first moment at which a balancer may have given an attempt up as lost, or never.
func (f *findings) givenUp(a *attempt) moment {
	first := never
	for _, e := range f.history.exits {
		if e.worker == a.worker && e.run == a.run && a.cancelled <= e.at && e.at < a.to {
			first = min(first, e.at)
		}
	}
	for _, fault := range f.history.faults {
		switch {
		case !fault.overlaps(span{a.from - f.plan.silence(), a.to}) || fault.hitsWorker() && fault.target != a.worker:
		case f.unmarked(a, fault):
			first = min(first, fault.from)
		case !fault.hitsWorker() && (fault.kind == down || fault.hitsStore()) && !f.plan.Link:
			first = min(first, fault.from+f.plan.ClaimWindow) // the next holder of the task waits for the worker
		default:
			first = min(first, fault.from)
		}
	}
	return first
}

// unmarked reports whether a lone balancer may have gone down before it could store that an attempt of
// a submitted task runs.
func (f *findings) unmarked(a *attempt, o *fault) bool {
	const markedWithin = 110 * time.Millisecond
	if !a.submitted || f.plan.Balancers > 1 || o.kind != down || o.hitsWorker() {
		return false
	}
	return o.killed != 0 && o.killed < a.from+markedWithin || !f.history.calm(span{a.from - 5*time.Second, o.to}, (*fault).hitsStore)
}

// stale reports whether an attempt may have been given up before it started.
func (f *findings) stale(a *attempt) bool { return f.givenUp(a) <= a.from }

// unaware returns how long after an attempt was given up its worker may still not know that.
func (f *findings) unaware() time.Duration {
	if f.plan.Link { // a peer holds a task for this long after its owner has fallen silent
		return f.plan.silence() + f.plan.tolerance() + link.DefaultGrace
	}
	return f.plan.silence() + f.plan.tolerance()
}

// lastOutcome returns the latest sight of the task with an outcome.
func (s *story) lastOutcome() (sight, bool) {
	for _, v := range slices.Backward(s.sights) {
		if v.ended() {
			return v, true
		}
	}
	return sight{}, false
}

// unique reports whether the task was stored only once. A call that is repeated after the task was
// deleted stores it again.
func (f *findings) unique(s *story) bool {
	if s.parent != nil && !f.unique(s.parent) {
		return false
	}
	if s.parent != nil && f.plan.Retention <= time.Hour && f.history.may(retries, s.parent, always) {
		return false // the parent starts a child anew whose failure is gone
	}
	if f.history.calm(span{s.sent.from - time.Second, s.sent.to}, anyFault) {
		return true
	}
	return !f.history.may(deletions, s, span{0, s.sent.to + recovery}) && f.plan.Retention > time.Hour
}

// once reports whether the task has had one life: it was stored once, and never retried by hand.
func (f *findings) once(s *story) bool {
	return f.unique(s) && !f.history.may(retries, s, always)
}
