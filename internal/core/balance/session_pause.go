package balance

import "time"

// Pauses lets a worker take no tasks for a while, as when its HTTP server restarts. A paused session keeps its
// assignments and its record of failures. Unlike a drain, a pause can end, and does not excuse the loss of the worker.
type Pauses struct {
	core *State
}

// Set pauses a worker's session, or lets it take tasks again. It has no effect on a session that has left.
func (p *Pauses) Set(now time.Time, ses *Session, paused bool) {
	if ses.index < 0 || ses.paused == paused {
		return
	}
	ses.paused = paused
	if !ses.takesTasks() {
		p.core.withdraw(ses)
		return
	}
	for i := range ses.offers {
		o := &ses.offers[i]
		o.fn.ring.Rejoin(o.pos)
		if o.fn.ring.Active() == 1 {
			p.core.setBigTimers(o.fn)
		}
		p.core.Pools.joined(o.fn)
		p.core.Failing.setMark(ses, o, o.mark)
	}
	p.core.sessions.offers.changed = true
	p.core.fillFreeSlots(now, ses)
}

// Paused reports whether the worker has paused the session.
func (ses *Session) Paused() bool { return ses.paused }

// workersHavePaused reports whether no session takes the tasks of f, and some have paused.
func (f *function) workersHavePaused() bool {
	if f.ring.Active() > 0 {
		return false
	}
	for _, ses := range f.ring.Members {
		if ses.paused {
			return true
		}
	}
	return false
}
