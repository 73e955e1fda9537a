package balance

import (
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A task may end while it waits for its worker, after a broken stream, a restart or an adoption. Its
// handler may still run. The attempt is then an orphan: it counts against the limits of its key until
// the worker has claimed and answered it, has reconnected without it, or is lost.

// orphan is such an attempt until its worker reconnects.
type orphan struct {
	token uint64
	key   *keyQueue
}

// keepOrphan keeps the place of the awaited attempt of a task that is about to end.
func (s *State) keepOrphan(now time.Time, e *entry, o *task.Outcome) {
	if e.awaitedAttempt == 0 || e.key == nil || e.fn.queue.limits == nil || !e.due.After(now) {
		return
	}
	p := &e.past()[e.awaitedAttempt-1]
	if w := s.sessions.disconnected.byWorker[p.worker]; w != nil && (o.State != task.Succeeded || o.Attempt != p.attempt) {
		w.orphans = append(w.orphans, orphan{p.token, e.countEarlier()})
		s.sessions.disconnected.orphans++
	}
}

// claimOrphans passes the places of a worker's orphans to its claims, and frees the others.
func (s *State) claimOrphans(ses *Session) {
	w := s.sessions.disconnected.byWorker[ses.WorkerID]
	if w == nil {
		return
	}
	for i, o := range w.orphans {
		if a := ses.adopted[o.token]; a != nil && a.key == nil {
			a.key, w.orphans[i].key = o.key, nil
		}
	}
	s.freeOrphans(w)
}

// expireOrphans frees the places of workers that have not reconnected in time. Call assignReopened
// before the fact ends.
func (s *State) expireOrphans(now time.Time) {
	all := &s.sessions.disconnected
	if all.orphans == 0 || all.nextExpiry.After(now) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(all.byWorker)) {
		if w := all.byWorker[name]; !w.until.After(now) {
			s.freeOrphans(w)
		}
	}
}

func (s *State) freeOrphans(w *disconnectedWorker) {
	for _, o := range w.orphans {
		s.uncount(o.key)
	}
	s.sessions.disconnected.orphans -= len(w.orphans)
	w.orphans = nil
}
