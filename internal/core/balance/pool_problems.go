package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// The log gets a warning when some trouble begins, and then pauses. A problem is the same trouble as a state: it
// begins with that warning, each further call that the trouble costs prolongs it, and it ends without such calls.

// ProblemKind names a state of a function's pool that costs calls. The names are part of the API and of the metrics.
type ProblemKind string

// The kinds of problems. All but the last two have a Warning in the log.
const (
	ProblemOverloaded      ProblemKind = "overloaded"
	ProblemTooManySlots    ProblemKind = "too_many_slots"
	ProblemMaxWait         ProblemKind = "max_wait"
	ProblemFunctionFailing ProblemKind = "function_failing"
	ProblemWorkerFailing   ProblemKind = "worker_failing"
	ProblemUnserved        ProblemKind = "unserved" // see Unserved
	ProblemTimeouts        ProblemKind = "timeouts" // many calls time out, and no other problem explains that
)

// ProblemKinds returns all kinds, in the order in which problems are listed.
func ProblemKinds() []ProblemKind {
	return []ProblemKind{
		ProblemOverloaded, ProblemTooManySlots, ProblemMaxWait, ProblemFunctionFailing, ProblemWorkerFailing,
		ProblemUnserved, ProblemTimeouts,
	}
}

// Problem is something that is wrong with a function's pool now.
type Problem struct {
	Kind     ProblemKind
	Function string
	// Warning has the details. It is nil for ProblemTimeouts.
	Warning Warning
	// LastError is that of a failing worker or function; nil if it is no longer kept.
	LastError *RecentError
}

// A problem outlasts its latest lost call by the time that this call has taken, within these bounds. The callers who
// have arrived meanwhile then show whether it goes on.
const shortestEpisode, longestEpisode = 15 * time.Second, 5 * time.Minute

// overloadWave is how many times longer an overload outlasts it. A slight overload costs calls in waves, between which
// the queue grows again. A short queue ends it sooner; see isOverloaded.
const overloadWave = 5

// episode is the time during which some trouble counts as present.
type episode struct {
	until int64 // in clock.Nanos
}

func (ep episode) isOn(now time.Time) bool { return clock.Nanos(now) < ep.until }

// prolong begins or prolongs the episode, because the trouble has cost the call e.
func (ep *episode) prolong(now time.Time, e *entry) { ep.last(now, now.Sub(e.accepted)) }

func (ep *episode) last(now time.Time, lasts time.Duration) {
	lasts = min(max(lasts, shortestEpisode), longestEpisode)
	ep.until = max(ep.until, clock.Nanos(now.Add(lasts)))
}

// poolTroubles holds the episodes of one function.
type poolTroubles struct {
	overloaded, tooManySlots, maxWait, unserved, timeouts episode

	// The details of the first two, as last seen.
	overload Overloaded
	slots    TooManySlots

	timeoutScore wasteScore // of all its calls
}

// prolongOverload begins or prolongs an overload that has cost the call e.
func (t *poolTroubles) prolongOverload(now time.Time, e *entry) {
	t.overloaded.last(now, clock.Times(now.Sub(e.accepted), overloadWave))
}

// attemptEnded prolongs the episodes that an attempt of a call confirms.
func (t *poolTroubles) attemptEnded(now time.Time, end *attemptEnd) {
	if end.verdict == succeeded {
		return
	}
	if t.overloaded.isOn(now) && end.startedTooLate(now) {
		t.prolongOverload(now, end.entry)
	}
	if t.tooManySlots.isOn(now) && end.timedOutInWorkersQueue() {
		t.tooManySlots.prolong(now, end.entry)
	}
}

// callEnded counts the outcome of a call, which must still be in its last state.
func (t *poolTroubles) callEnded(now time.Time, e *entry, outcome measure.CallOutcome) {
	timedOut := outcome == measure.CallTimedOut
	if e.fn.isUnserved() { // that explains the loss, and says nothing of the time after it
		if e.state == task.Queued && (timedOut || outcome == measure.CallNotStarted) {
			t.unserved.prolong(now, e)
		}
		return
	}
	if t.timeoutScore.add(timedOut) {
		t.timeouts.prolong(now, e)
	}
	if outcome == measure.CallNotStarted {
		t.maxWait.prolong(now, e)
	}
	if e.state == task.Queued && (timedOut || outcome == measure.CallerLeft) {
		t.callLostInQueue(now, e)
	}
}

// callLostInQueue prolongs an overload. While late calls give up their turns, hardly any start is wasted, and only
// the calls that never start show that it goes on.
func (t *poolTroubles) callLostInQueue(now time.Time, e *entry) {
	waitedLong := now.Sub(e.accepted) > t.overload.Waited/2
	isReordered := e.key != nil && now.Before(e.key.owner.overload.until)
	if waitedLong && (t.overloaded.isOn(now) || isReordered) {
		t.prolongOverload(now, e)
	}
}

// Problems returns up to perKind problems of each kind, in order of kind and function. more says that some are missing.
func (p *Pools) Problems(now time.Time, perKind int) (all []Problem, more bool) {
	counts := map[ProblemKind]int{}
	for _, f := range p.core.functionsInOrder.After("") {
		for _, problem := range p.problemsOf(now, f) {
			counts[problem.Kind]++
			if counts[problem.Kind] > perKind {
				more = true
			} else {
				all = append(all, problem)
			}
		}
	}
	kinds := ProblemKinds()
	slices.SortStableFunc(all, func(a, b Problem) int { return slices.Index(kinds, a.Kind) - slices.Index(kinds, b.Kind) })
	return all, more
}

// problemsOf returns the problems of one function.
func (p *Pools) problemsOf(now time.Time, f *function) (all []Problem) {
	t := &f.pool.troubles
	add := func(kind ProblemKind, w Warning) {
		all = append(all, Problem{Kind: kind, Function: f.name, Warning: w})
	}
	if f.isUnserved() {
		if t.unserved.isOn(now) {
			add(ProblemUnserved, Unserved{Function: f.name, Paused: f.paused})
		}
		return append(all, p.failingOf(now, f)...)
	}
	if f.isOverloaded(now) {
		add(ProblemOverloaded, t.overload)
	}
	if t.tooManySlots.isOn(now) && f.running > busyWorker {
		add(ProblemTooManySlots, t.slots)
	}
	if t.maxWait.isOn(now) && f.maxWait() > 0 {
		add(ProblemMaxWait, reachedMaxWaitOf(f))
	}
	all = append(all, p.failingOf(now, f)...)
	if len(all) == 0 && t.hasTimeouts(now) {
		add(ProblemTimeouts, nil)
	}
	return all
}

func (f *function) isUnserved() bool { return f.paused || f.ring.Active() == 0 }

// isOverloaded reports whether an overload has cost calls lately, and nothing shows that it is over.
func (f *function) isOverloaded(now time.Time) bool {
	t := &f.pool.troubles
	isCured := f.maxWait() > 0 && f.maxWait() <= t.overload.MaxWait
	if !t.overloaded.isOn(now) || isCured {
		return false
	}
	return t.hasTimeouts(now) || f.queue.longestWait(now) > t.overload.Waited/4
}

// hasTimeouts reports whether many of the latest calls have timed out.
func (t *poolTroubles) hasTimeouts(now time.Time) bool {
	return t.timeouts.isOn(now) && t.timeoutScore > wasteToBegin/2
}

// maxWait returns the function's task.FunctionLimits.MaxWait; 0 if it has none.
func (f *function) maxWait() time.Duration {
	if f.queue.limits == nil {
		return 0
	}
	return f.queue.limits.MaxWait
}

// failingOf returns a problem for each failing worker of f that is not draining. If there is none, the function is
// failing as long as no worker has succeeded since the latest error of a streak.
func (p *Pools) failingOf(now time.Time, f *function) (all []Problem) {
	if !p.core.Failing.mayHaveMarks() {
		return nil
	}
	var lastSuccess, lastUnblamed time.Time
	var unblamed *RecentError
	for _, ses := range f.ring.Members {
		o := ses.offerOf(f)
		if o.lastSuccess > 0 {
			lastSuccess = clock.Later(lastSuccess, ses.joined.Add(o.lastSuccess))
		}
		lastError := ses.joined.Add(o.streak.last)
		switch {
		case ses.draining:
		case o.mark == workerFailing:
			latest := p.lastError(now, ses, o)
			all = append(all, Problem{Kind: ProblemWorkerFailing, Function: f.name, LastError: latest, Warning: WorkerFailing{
				FailingWorker: FailingWorker{WorkerID: ses.WorkerID, Function: f.name},
				LatestError:   latest.inWarning(), PassedOver: f.ring.PassesOver(),
			}})
		case o.mark == functionFailing && lastError.After(lastUnblamed):
			lastUnblamed, unblamed = lastError, p.lastError(now, ses, o)
		}
	}
	if len(all) == 0 && lastUnblamed.After(lastSuccess) {
		warning := FunctionFailing{Function: f.name, LatestError: unblamed.inWarning()}
		return []Problem{{Kind: ProblemFunctionFailing, Function: f.name, LastError: unblamed, Warning: warning}}
	}
	return all
}

// inWarning returns what a Warning says of the error, which may be nil.
func (r *RecentError) inWarning() LatestError {
	if r == nil {
		return LatestError{}
	}
	return LatestError{Reason: r.Reason, TimedOut: r.Outcome == measure.CallTimedOut}
}
