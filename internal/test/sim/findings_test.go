package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A promise is a line of docs/reference/promises.md, or another rule that a world checks.
type promise string

const (
	oneOutcome            promise = "1 one outcome"
	inItsTime             promise = "2 in its time"
	noStaleStart          promise = "3 no stale start"
	cancelArrives         promise = "4 a cancel arrives"
	wholeOutput           promise = "5 whole output"
	strictOrder           promise = "6 strict order"
	latestWins            promise = "7 the latest wins"
	replacedBySure        promise = "8 replaced by a sure task"
	firstIsKept           promise = "8 the first is kept"
	limitsHold            promise = "9 limits hold"
	afterDependencies     promise = "10 after its dependencies"
	deletableOnceDone     promise = "11 a dependency may be deleted"
	repairable            promise = "12 a graph can be repaired"
	waitingJoinRuns       promise = "13 a join that only waits runs"
	bulkIsAtOnce          promise = "14 a bulk action is at once"
	noActionDeadlocks     promise = "15 no action deadlocks"
	everyTaskEnds         promise = "16 every task ends"
	workStarts            promise = "16 work starts"
	troubleStaysApart     promise = "17 trouble stays apart"
	turnsAreTaken         promise = "17 keys and owners take turns"
	priorityCounts        promise = "17 a priority counts"
	troubleIsReported     promise = "18 trouble is reported"
	allIsCounted          promise = "19 all is counted and given back"
	callsAreBounded       promise = "20 no call of the store is unbounded"
	noRightOutlives       promise = "21 no call outlives its right"
	savedOnce             promise = "22 a step is saved once"
	oneChild              promise = "23 a name has one child"
	waitsAreTrue          promise = "23 a wait returns what has happened"
	endsWithParent        promise = "24 a child ends with its parent"
	firstAnswerWins       promise = "25 the first answer wins"
	decisionsStay         promise = "26 a run keeps its decisions"
	signalsArrive         promise = "27 a signal is taken once, in its order"
	cleanUpsRun           promise = "28 a clean-up runs unless its parent succeeds"
	oneOriginal           promise = "29 a unique value has one original"
	wholeStream           promise = "30 a streamed answer is whole, or ends with an error"
	noOverlap             promise = "a job does not run beside its own retry"
	deployRestartsNothing promise = "replacing a lone balancer restarts no job"
	rollRestartsNothing   promise = "rolling the balancers restarts no job"
	invariant             promise = "the core's invariants"
	harness               promise = "the simulation's own set-up"
)

// findings are the promises that a world has broken, each with its first example.
type findings struct {
	plan    *plan
	history *history
	length  time.Duration // simulated
	settled bool          // all tasks have ended
	trace   string        // see history.trace; empty unless the run is exact

	mu     sync.Mutex // guards what follows
	broken []finding
	tally  tally
}

func newFindings(p *plan, h *history) *findings {
	return &findings{plan: p, history: h, tally: tally{}}
}

type finding struct {
	promise promise
	text    string
	stories []*story
	// line and during are set if a task has waited for too long.
	line   line
	during span
	// share is set if another key has had too many turns meanwhile.
	share *keyShare
}

func (f *findings) report(p promise, stories []*story, format string, args ...any) {
	f.add(finding{promise: p, text: fmt.Sprintf(format, args...), stories: stories})
}

// reportWait is report for a stored task that has waited for too long.
func (f *findings) reportWait(p promise, t *storedTask, during span, why string) {
	f.add(f.longWait(p, t, during, why))
}

func (f *findings) longWait(p promise, t *storedTask, during span, why string) finding {
	text := fmt.Sprintf("while %s waits during %v, %s", t.id, during, why)
	return finding{promise: p, text: text, stories: f.history.storiesOf(t.id), line: t.line, during: during}
}

func (f *findings) add(next finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.ContainsFunc(f.broken, func(o finding) bool { return o.promise == next.promise && f.known(o) == f.known(next) }) {
		f.broken = append(f.broken, next)
	}
}

// checkPromises reads the history. The promises 15 and 16 are checked while the world settles.
func (f *findings) checkPromises() {
	f.history.dropRefused()
	f.history.applySetbacks()
	f.dropUnprovedShortages()
	f.checkNoDamage()
	f.checkCarts()
	f.checkRelayed()
	for _, s := range f.history.stories {
		f.checkNoGapInSaves(s)
		f.checkLossOfSavesIsReal(s)
		f.checkUnique(s)
		switch {
		case s.foreign:
		case f.history.predatesSetback(s):
			f.checkAcrossSetbacks(s)
		default:
			f.checkTask(s)
			f.countOutcome(s)
		}
	}
	f.checkNoRightOutlives()
	f.checkStrictOrder()
	f.checkLatestWins()
	f.checkLimitsHold()
	f.checkWorkStarts()
	f.checkRetriesWait()
	f.checkTurns()
	f.checkQuota()
	f.checkBulkIsAtOnce()
	f.checkTroubleIsReported()
}

// checkTask has the checks of a single task.
func (f *findings) checkTask(s *story) {
	for _, check := range []func(*story){
		f.checkOneOutcome, f.checkInItsTime, f.checkNewTime, f.checkNoStaleStart, f.checkCancelArrives, f.checkWholeOutput,
		f.checkReplacedBySure, f.checkFirstIsKept, f.checkAfterDependencies, f.checkDeletableOnceDone, f.checkRepairable,
		f.checkWaitingJoinRuns, f.checkTroubleStaysApart, f.checkSavedOnce, f.checkSleeps, f.checkOneChild, f.checkEndsWithParent,
		f.checkFirstAnswerWins, f.checkLateSaves, f.checkDecisionsStay, f.checkStoredFirst, f.checkCauseOfOutcome,
		f.checkMaxWait,
		f.checkSignalsStay, f.checkSignalsTaken, f.checkTimeoutsStay, f.checkCleanUp, f.checkRewinds,
		f.checkCleanUpComesLast, f.checkCleanUpsUnspent, f.checkStepsRunOnce,
		f.checkKeySeeds, f.checkFailuresShown, f.checkFailuresRepeated, f.checkChildOutcomes,
		f.checkDeploysRestartNothing, f.checkRollsRestartNothing, f.checkStream,
	} {
		check(s)
	}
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

// lastOutcome returns the latest sight of the task with an outcome.
func (s *story) lastOutcome() (sight, bool) {
	for _, v := range slices.Backward(s.sights) {
		if v.ended() {
			return v, true
		}
	}
	return sight{}, false
}
