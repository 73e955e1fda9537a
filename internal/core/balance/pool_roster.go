package balance

import (
	"slices"
	"strings"
	"time"
)

// The roster lists the functions that have had workers. A balancer stores it, so that after a restart it can still tell
// a dead pool from a name that a caller has made up.

// MaxRoster is how many entries of a roster are worth storing.
const MaxRoster = maxFormerPools

// Presence says when a function has last gained its first worker, or lost its last one, at some balancer. It is zero
// for a function that only linked balancers have offered.
type Presence struct {
	// LeftWorker is the ID of the worker that has left at Since. It is empty if a worker has joined then.
	LeftWorker string
	// Since is by the wall clock.
	Since time.Time
}

// RosterEntry is a function that has had workers.
type RosterEntry struct {
	Function string
	Presence
}

func (f *function) hasLocalWorker() bool { return f.ring.Locals() > 0 }

// arrived notes that a session is about to join the ring of f.
func (p *Pools) arrived(now time.Time, f *function, ses *Session) {
	switch {
	case !ses.remote() && !f.hasLocalWorker():
		f.pool.presence = Presence{Since: p.core.Clock.At(now)}
		p.rosterVersion++
	case !f.pool.hadWorkers:
		p.rosterVersion++
	}
	p.joined(f)
}

// departed notes that a session has left the ring of f.
func (p *Pools) departed(now time.Time, f *function, ses *Session) {
	switch {
	case f.hasLocalWorker():
	case ses.remote(): // its balancer knows which worker has left, and Remember brings that here
		f.pool.presence = Presence{}
	default:
		f.pool.presence = Presence{LeftWorker: ses.WorkerID, Since: p.core.Clock.At(now)}
		p.rosterVersion++
	}
}

// RosterVersion returns a number that grows when the sessions of this State change the roster.
func (p *Pools) RosterVersion() int { return p.rosterVersion }

// Roster returns the functions that have had workers, in order of name.
func (p *Pools) Roster() (all []RosterEntry) {
	for place := p.former.byAge.Front(); place != nil; place = place.Next() {
		all = append(all, entryAt(place))
	}
	for name, f := range p.core.functions {
		if f.pool.hadWorkers {
			all = append(all, RosterEntry{name, f.pool.presence})
		}
	}
	slices.SortFunc(all, func(a, b RosterEntry) int { return strings.Compare(a.Function, b.Function) })
	return all
}

// Remember adds the entries of a stored roster, as far as they are newer than what the State knows, and there is room.
// Pass the oldest first.
func (p *Pools) Remember(stored []RosterEntry) {
	for _, e := range stored {
		f, place := p.core.functions[e.Function], p.former.names[e.Function]
		switch {
		case f != nil:
			f.pool.hadWorkers = true
			if !f.hasLocalWorker() && e.Since.After(f.pool.presence.Since) {
				f.pool.presence = e.Presence
			}
		case place != nil:
			if e.Since.After(entryAt(place).Since) {
				p.former.take(e.Function)
				p.former.add(e)
			}
		case len(p.former.names) < maxFormerPools:
			p.former.add(e)
		}
	}
}

// Departure names the worker that has left a function last.
type Departure struct {
	WorkerID string
	Ago      time.Duration
}

// departureOf returns nil if f has a worker, or if it is not known which one has left last.
func (p *Pools) departureOf(now time.Time, f *function) *Departure {
	last := f.pool.presence
	if f.ring.Len() > 0 || last.LeftWorker == "" {
		return nil
	}
	return &Departure{last.LeftWorker, max(p.core.Clock.At(now).Sub(last.Since), 0)}
}
