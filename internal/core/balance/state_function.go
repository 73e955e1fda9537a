package balance

import (
	"time"

	"reparto/internal/core/balance/measure"
	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// function holds the waiting tasks of one function and the sessions that offer it.
type function struct {
	name  string
	queue fairQueue          // its QUEUED tasks, and its limits
	ring  ring.Ring[Session] // the sessions that offer it

	// These count its tasks, cold ones included.
	tasks      int // without an outcome
	running    int
	scheduled  int
	dependents int // those of them with task.WaitDependencies
	charged    int // the sum of the charges of its durable tasks in memory

	// While either is set, none of its tasks is assigned.
	paused  bool
	loading bool // see State.SetLoading

	// relayWait is Options.RelayWait.
	relayWait time.Duration
	// fitWaitEnds is until when a task that is too large for all sessions waits for one that accepts it.
	fitWaitEnds time.Time
	// handoverAt is when a task may go to a remote session. It is zero unless Handovers lists the function.
	handoverAt time.Time

	attemptBytes int       // the sum of runCharge.attempt
	blocked      bool      // see blockedFunctions
	blockedSince time.Time // valid while blocked

	lines      *lineTable            // nil without a key order, a debounce or task.KeepFirst
	candidates *candidateTable       // nil without task.KeepLatest
	shelves    map[task.Shelf]*shelf // its cold tasks

	sound             soundSuccesses
	slotsCheck        slotsCheck
	timeoutsInWorkers wasteScore // see watchForTooManySlots

	pool                poolRecord
	submitted, finished measure.Rate
	totals              measure.Totals   // since it came into use
	measure             *measure.Measure // its own, or the common one
}

func (s *State) function(name string) *function {
	f := s.functions[name]
	if f == nil {
		f = &function{name: name, queue: fairQueue{maxKeys: &s.opt.MaxKeys, allKeys: &s.counts.keys}}
		f.relayWait = s.opt.RelayWait
		inUse := func(other string) bool { return s.functions[other] != nil }
		f.measure = s.measures.For(name, s.opt.MaxMeasured, inUse)
		f.pool.presence, f.pool.hadWorkers = s.Pools.former.take(name)
		s.functions[name] = f
		s.functionsInOrder.Add(name)
	}
	return f
}

// dropIfUnused drops a function that has no sessions, tasks or limits, is not paused, and has lost no call lately after
// its last worker has left. So names use memory only while they are needed.
func (s *State) dropIfUnused(f *function) {
	inUse := f.ring.Len() > 0 || f.tasks > 0 || len(f.shelves) > 0 || f.pool.isKept()
	hasSettings := f.paused || f.loading || f.queue.limits != nil
	if !inUse && !hasSettings && s.functions[f.name] == f {
		delete(s.functions, f.name)
		s.Pools.dropped(f)
		if f.measure != &s.measures.Common {
			f.measure.Totals = f.measure.Totals.Plus(f.totals, 1)
		}
	}
}

// Pause stops assigning the tasks of a function, or resumes it if paused is false. It
// returns whether the function was paused before.
func (s *State) Pause(now time.Time, name string, paused bool) (was bool) {
	f := s.functions[name]
	if f == nil && !paused {
		return false
	}
	f = s.function(name)
	was, f.paused = f.paused, paused
	if was && !paused {
		s.Resumes.note(name, now)
	}
	s.sessions.offers.changed = s.sessions.offers.changed || was != paused
	s.assignWaiting(now, f)
	s.dropIfUnused(f)
	return was
}

// Paused returns the names of the paused functions in ascending order.
func (s *State) Paused() (names []string) {
	for name, f := range s.functionsInOrder.After("") {
		if f.paused {
			names = append(names, name)
		}
	}
	return names
}

// SetLoading stops assigning the tasks of a function while some of them are still being loaded, or
// ends that. It is independent of Pause.
func (s *State) SetLoading(now time.Time, name string, loading bool) {
	if s.functions[name] == nil && !loading {
		return
	}
	f := s.function(name)
	f.loading = loading
	s.assignWaiting(now, f)
	s.dropIfUnused(f)
}
