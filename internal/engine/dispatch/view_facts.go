package dispatch

import (
	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/crashloop"
	"reparto/internal/engine/problem"
)

// These are what Facts returns; see package balance.
type (
	PoolFacts    = balance.PoolFacts
	Failing      = balance.Failing
	HungHandlers = balance.HungHandlers
	SlotUse      = balance.SlotUse
	RosterEntry  = balance.RosterEntry
	Presence     = balance.Presence
)

// MaxRoster is balance.MaxRoster.
const MaxRoster = balance.MaxRoster

// Facts gives the detectors of problems what the core knows, and the core what only the borders see. Its methods may
// be called concurrently.
type Facts struct{ d *Dispatcher }

// Facts returns the dispatcher's Facts.
func (d *Dispatcher) Facts() Facts { return Facts{d} }

// poolsStep is how many functions are examined under the mutex at a time.
const poolsStep = 500

// Pools yields the functions that have queued tasks, trouble or unused settings, in order of name.
func (v Facts) Pools(yield func(*PoolFacts) bool) {
	for after := ""; ; {
		v.d.mu.Lock()
		page, next := v.d.state.Pools.Facts(v.d.now(), after, poolsStep)
		v.d.mu.Unlock()
		for i := range page {
			if !yield(&page[i]) {
				return
			}
		}
		if next == "" {
			return
		}
		after = next
	}
}

// Workers returns the workers whose handlers hang, and those that are lost again and again.
func (v Facts) Workers() ([]HungHandlers, []crashloop.Loop) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	now := v.d.now()
	return v.d.state.Pools.HungHandlers(now, problem.MaxOfAKind+1), v.d.sessions.loops.Loops(now)
}

// BlockedForMemory returns a fact for each function whose further attempts wait for memory.
func (v Facts) BlockedForMemory() []problem.Fact {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	return v.d.runs.memoryStalls()
}

// SlotUse says what occupies the busy workers of a function.
func (v Facts) SlotUse(function string) SlotUse {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	return v.d.state.Pools.SlotUse(v.d.now(), function)
}

// HasRecovered reports whether a worker that has had errors with a function has since answered without one.
func (v Facts) HasRecovered(workerID, function string) bool {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	return v.d.state.Failing.HasRecovered(workerID, function)
}

// Setbacks returns a number that grows whenever a job fails or expires, or a task is retried.
func (v Facts) Setbacks() int64 {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	t := v.d.state.Totals()
	ofJobs := t.Failed - t.FailedCalls + t.Expired - t.ExpiredCalls
	return ofJobs + t.Retried + t.RevivedFailed + t.RevivedExpired
}

// CountNoWorker counts a call that a border has refused because no worker offers its function.
func (v Facts) CountNoWorker(function string) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	if !v.d.phase.closed {
		v.d.state.Pools.CountNoWorker(v.d.now(), function)
		v.d.settle() // a function that is kept has a deadline
	}
}

// Roster returns the functions that have had workers, and the version of that list.
func (v Facts) Roster() (_ []RosterEntry, version int) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	return v.d.state.Pools.Roster(), v.d.state.Pools.RosterVersion()
}

// RosterVersion returns a number that grows when the sessions of this balancer change the roster. It begins at 0.
func (v Facts) RosterVersion() int {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	return v.d.state.Pools.RosterVersion()
}

// Remember adds the entries of a stored roster, the oldest first.
func (v Facts) Remember(stored []RosterEntry) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	v.d.state.Pools.Remember(stored)
}

// ServerAnswer describes the answer of an HTTP server.
type ServerAnswer = measure.Answer

// CountAnswer counts the answer of an HTTP server to a call of a function.
func (v Facts) CountAnswer(function string, a ServerAnswer) {
	v.d.mu.Lock()
	defer v.d.mu.Unlock()
	v.d.state.Pools.CountAnswer(v.d.now(), function, a)
}
