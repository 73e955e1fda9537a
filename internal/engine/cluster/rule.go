package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// adoptionRule decides which journals this balancer may adopt. It is a value: it gets the
// journals of each beat with their time, and never reads a clock. It compares no clocks
// of other machines either, but only how long a beat has not changed here.
type adoptionRule struct {
	lease time.Duration
	// contact is since when the store has answered each beat; first and last are its first and last answer.
	contact, first, last time.Time
	session              string // see task.JournalInfo
	beats                map[uint32]lastBeat
	// claimed has the reserved journals of which a worker has brought running tasks to this balancer. An entry is
	// deleted when its journal has another holder.
	claimed map[task.Journal]bool
}

// lastBeat is the last change of a journal, and when it was seen.
type lastBeat struct {
	holder string
	epoch  uint32
	beat   uint64
	seen   time.Time
}

func newAdoptionRule(lease time.Duration) adoptionRule {
	return adoptionRule{lease: lease, beats: map[uint32]lastBeat{}, claimed: map[task.Journal]bool{}}
}

// interval returns the time between two beats.
func (r *adoptionRule) interval() time.Duration { return r.lease * 2 / 15 }

// liveTimeout returns after how long without a beat a balancer does not count as live.
func (r *adoptionRule) liveTimeout() time.Duration { return r.lease / 3 }

// grace returns how long a journal may go without a beat if its holder has no session at
// the database. A balancer that has only lost a connection beats again within it.
func (r *adoptionRule) grace() time.Duration { return r.lease / 4 }

// interrupted reports that the store did not answer a beat. The others may have been
// unable to beat as well, so their silence has no meaning until they have had the time of
// a lease.
func (r *adoptionRule) interrupted() { r.contact = time.Time{} }

// observe takes the journals that a beat returned. It returns those to adopt now, and when
// the next one may be due; zero if none. It clears Reserved in the journals whose reservations are over.
func (r *adoptionRule) observe(now time.Time, journals []task.JournalInfo) (adopt []task.JournalInfo, next time.Time) {
	if r.contact.IsZero() || now.Sub(r.last) > r.liveTimeout() { // a process that was suspended sees old beats too
		r.contact = now
	}
	r.first, r.last = cmp.Or(r.first, now), now
	for i := range journals {
		j := &journals[i]
		if j.Session != r.session { // it is the same in all journals
			r.session, r.contact = j.Session, now
		}
		if b := r.beats[j.ID]; b.seen.IsZero() || b.holder != j.Holder || b.epoch != j.Epoch || b.beat != j.Beat {
			r.beats[j.ID] = lastBeat{j.Holder, j.Epoch, j.Beat, now}
		}
	}
	turn := time.Duration(r.turn(now, journals)) * r.interval()
	maps.DeleteFunc(r.claimed, func(claimed task.Journal, _ bool) bool {
		return !slices.ContainsFunc(journals, func(j task.JournalInfo) bool { return j.Journal == claimed })
	})
	for i := range journals {
		j := &journals[i]
		if j.Mine {
			j.Reserved = false
			continue
		}
		j.Reserved = j.Reserved && !r.claimed[j.Journal]
		due := r.due(j)
		j.Reserved = j.Reserved && due.After(now)
		// A journal of the epoch 0 has homes that were handed over, and the stopping balancer must not take a turn.
		takesTurns := j.Epoch > 0 && !r.claimed[j.Journal]
		if takesTurns {
			due = due.Add(turn)
		}
		if !due.After(now) {
			adopt = append(adopt, *j)
		} else if next.IsZero() || due.Before(next) {
			next = due
		}
	}
	return adopt, next
}

// endReservation reports that a worker has brought running tasks of a reserved journal to this balancer. The worker
// will not return to the journal's last holder, and waits here. So this balancer adopts the journal before all others.
func (r *adoptionRule) endReservation(j task.Journal) { r.claimed[j] = true }

// unrenewed returns the journals whose holders don't count as live.
func (r *adoptionRule) unrenewed(now time.Time) (ids []uint32) {
	for id, b := range r.beats {
		if now.Sub(b.seen) > r.liveTimeout() {
			ids = append(ids, id)
		}
	}
	return ids
}

// due returns when a journal may be adopted, if nothing changes until then.
func (r *adoptionRule) due(j *task.JournalInfo) time.Time {
	since := r.beats[j.ID].seen
	if j.Holder == "" && !j.Reserved { // it was given back
		return since
	}
	due := since.Add(r.lease)
	if !j.Connected && !j.Reserved {
		due = since.Add(r.grace())
	}
	// The store may have failed just before this balancer started. A holder that has beaten since is over that.
	recovered := r.contact.Equal(r.first) && since.After(r.first)
	if trusted := r.contact.Add(r.lease); !recovered && due.Before(trusted) {
		return trusted
	}
	return due
}

// turn returns how many live balancers are before this one: those with the fewest
// journals adopt first, so that no two do so at the same time.
func (r *adoptionRule) turn(now time.Time, journals []task.JournalInfo) (before int) {
	held, mine := map[string]int{}, ""
	for _, j := range journals {
		if j.Mine {
			mine = j.Holder
		}
		if j.Mine || j.Connected && now.Sub(r.beats[j.ID].seen) < r.liveTimeout() {
			held[j.Holder]++
		}
	}
	for holder, n := range held {
		if n < held[mine] || n == held[mine] && holder < mine {
			before++
		}
	}
	return before
}
