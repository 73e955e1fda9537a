package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// A trouble is a state of a function's pool that costs calls. Each further call that it costs prolongs it, and it ends
// without such calls. pool_facts.go reports the troubles that are present.

// A trouble outlasts its latest lost call by the time that this call has taken, within these bounds. The callers who
// have arrived meanwhile then show whether it goes on.
const shortestEpisode, longestEpisode = 15 * time.Second, 5 * time.Minute

// overloadWave is how many times longer an overload outlasts it. A slight overload costs calls in waves, between which
// the queue grows again. A short queue ends it sooner; see isOverloaded.
const overloadWave = 5

// patientCaller is how long a caller must have waited before its hang-up counts as a lost call.
const patientCaller = 5 * time.Second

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
	overloaded, tooManySlots, maxWait, unserved, timeouts, refusing episode

	// The details of the first two, as last seen.
	overload Overloaded
	slots    TooManySlots

	timeoutScore wasteScore    // of all its calls
	refusals     measure.Share // the calls that a limit has refused, among all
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
		gaveUp := outcome == measure.CallerLeft && e.fn.pool.hadWorkers && now.Sub(e.accepted) >= patientCaller
		if e.state == task.Queued && (timedOut || gaveUp || outcome == measure.CallNotStarted) {
			t.unserved.prolong(now, e)
		}
		return
	}
	if e.lacksRelay() && e.state == task.Queued { // its error names the cause, and more workers would not help
		return
	}
	t.refusals.Add(now, false)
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

// refusedByLimit counts a call that a limit or a full queue has refused.
func (t *poolTroubles) refusedByLimit(now time.Time) {
	t.refusals.Add(now, true)
	t.refusing.last(now, shortestEpisode)
}

func (f *function) isUnserved() bool { return f.paused || f.ring.Active() == 0 || f.lacksRelay() }

// isOverloaded reports whether an overload has cost calls lately, and nothing shows that it is over. The overload is
// over once the function has the advised MaxWait. It is also over if few calls time out, and the longest wait in the
// queue is at most a quarter of the wait of the latest call that started too late.
func (f *function) isOverloaded(now time.Time) bool {
	t := &f.pool.troubles
	isCured := f.maxWait() > 0 && f.maxWait() <= t.overload.MaxWait
	if !t.overloaded.isOn(now) || isCured {
		return false
	}
	return t.hasTimeouts(now) || f.queue.longestWait(now) > t.overload.Waited/4
}

// hasTimeouts reports whether many of the latest calls have timed out. That begins when over a fifth have, and at
// least eight; see wasteScore. It ends with its episode, or when the score has halved, which takes 16 calls without a
// timeout.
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

// asOverloaded describes the overload that the attempt has shown.
func (end *attemptEnd) asOverloaded(now time.Time) Overloaded {
	return Overloaded{
		Waited: end.waited(now), HungUp: end.verdict == hungUp,
		MaxWait: curingMaxWait(now.Sub(end.entry.accepted), end.entry.fn.sound.ran.Mean),
	}
}

// asTooManySlots describes what the window that the attempt completes has shown.
func (end *attemptEnd) asTooManySlots() TooManySlots {
	f := end.entry.fn
	return TooManySlots{
		WorkerID: end.session.WorkerID, Slots: end.session.Slots,
		Alone: f.slotsCheck.alone.Mean, Lately: f.slotsCheck.latestMean(),
		MaxRunning: f.slotsCheck.runAtOnce(f.ring.Active()),
		MaxWait:    curingMaxWait(f.slotsCheck.patience, f.slotsCheck.alone.Mean),
	}
}

// curingMaxWait returns a MaxWait for calls whose callers wait for patience, and which usually run for run. It is half
// of the time that they can spare, rounded down to one digit.
func curingMaxWait(patience, run time.Duration) time.Duration {
	wait := max((patience-run)/2, patience/10)
	wait = min(max(wait, task.ShortestMaxWait), time.Hour)
	unit := time.Millisecond
	for unit*10 <= wait {
		unit *= 10
	}
	return wait.Truncate(unit)
}
