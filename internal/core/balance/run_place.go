package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// A run keeps its rank while it waits for children or signals, and its children get that rank. So the runs of a batch
// end one after the other. The rank is stored as a task.RunPlace, so no task needs its relatives in memory for that.
// A wait that ends by time, such as a sleep, costs the place.

// hasRunPlace reports whether e is queued by its rank, and not at the end.
func (e *entry) hasRunPlace() bool {
	d := e.task.Durable
	return d != nil && d.Run != nil && d.Run.Place.Since != 0
}

func (e *entry) setRunPlace(place task.RunPlace) {
	if run := e.task.Run(); run.Place != place {
		run.Place = place
		e.task.SetRun(run)
	}
}

// queuedSince returns the time of the wall clock that the rank of e stands for.
func (s *State) queuedSince(e *entry) time.Time {
	return s.Clock.At(time.Unix(0, s.Pager.placeOf(e).At))
}

// rankFrom returns the rank of the place that e has brought along, or else that of a time.
func (s *State) rankFrom(now time.Time, e *entry, otherwise time.Time) int64 {
	if !e.hasRunPlace() {
		return s.rankOf(&e.task, otherwise)
	}
	since := s.Clock.FactTime(now, time.Unix(0, e.task.Durable.Run.Place.Since))
	return s.rankOf(&e.task, clock.Sooner(since, now)) // the clock of another balancer may be ahead
}

// useRunPlace counts a wait of e that is over. e must be in no queue.
func (s *State) useRunPlace(now time.Time, e *entry) {
	waits := e.task.Run().Place.Waits + 1
	if waits > task.MaxPlaceWaits {
		e.setRunPlace(task.RunPlace{})
		e.rank = s.rankOf(&e.task, now)
		return
	}
	e.setRunPlace(task.RunPlace{Since: s.queuedSince(e).UnixNano(), Waits: waits})
}

// standsFor returns the task by whose rank e, the next task of its function, competes with other functions. If
// the turns of keys or owners have put e before an older run, it is that run. Otherwise the run would wait with
// e until the whole backlog of another function has begun.
func (e *entry) standsFor(ses *Session) *entry {
	run := e.fn.queue.oldestRun
	if run == nil || e.isTagged() || run.key == e.key || run.key.classes == 0 {
		return e
	}
	if next := run.key.head(ses.acceptedQueues(e.fn), ses.capacity()); next != nil && next.before(e) {
		return next
	}
	return e
}
