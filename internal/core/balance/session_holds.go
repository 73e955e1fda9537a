package balance

import (
	"fmt"
	"slices"
	"sort"
	"time"
)

// A worker that fails at once always has a free slot, so it would take every task that arrives while the others are
// busy. Each error in its streak therefore holds one slot for a while. The hold is only against the function that has
// failed: the worker gets a task of that function only if it has more free slots than holds. Each hold needs a success
// at a sound worker, which limits the harm if the payloads are to blame.

const (
	holdFactor  = 2 // times the duration of a success
	longestHold = 10 * time.Second
)

// offerHolds is the part of an offer's health that concerns holds.
type offerHolds struct {
	slots int // how many are held against the offer's function
	// spent counts the soundSuccesses that can't pay for a hold: its own, used ones and old ones.
	spent int64
}

// slotHolds are the holds of live sessions, the earliest end first.
type slotHolds []slotHold

type slotHold struct {
	session *Session
	offer   *offer
	until   time.Time
}

// add holds the slot that an error has just freed, if a success pays for that.
func (hs *slotHolds) add(now time.Time, o *offer, end *attemptEnd) {
	ses, sound := end.session, &o.fn.sound
	rest := min(holdFactor*sound.ran.Mean, longestHold) - end.ran
	if o.holds.spent == sound.count || rest <= 0 {
		return
	}
	if ses.freeFor(o) == 0 { // a result from an earlier session frees no slot
		return
	}
	o.holds.spent = max(o.holds.spent, sound.count-int64(ses.Slots)) + 1 // old successes pay once for each slot
	o.holds.slots++
	ses.holds++
	ses.applyHolds()
	until := now.Add(rest)
	i := sort.Search(len(*hs), func(i int) bool { return (*hs)[i].until.After(until) })
	*hs = slices.Insert(*hs, i, slotHold{ses, o, until})
}

// nextEnd returns when the next hold ends; zero if there is none.
func (hs slotHolds) nextEnd() time.Time {
	if len(hs) == 0 {
		return time.Time{}
	}
	return hs[0].until
}

// endDue ends one hold whose time is up, and returns its session; nil if there is none. Call fillFreeSlots next.
func (hs *slotHolds) endDue(now time.Time) *Session {
	if len(*hs) == 0 || (*hs)[0].until.After(now) {
		return nil
	}
	h := (*hs)[0]
	(*hs)[0] = slotHold{}
	*hs = (*hs)[1:]
	h.offer.holds.slots--
	h.session.holds--
	h.session.applyHolds()
	return h.session
}

// leave drops the holds of a session that ends.
func (hs *slotHolds) leave(ses *Session) {
	if ses.holds > 0 {
		*hs = slices.DeleteFunc(*hs, func(h slotHold) bool { return h.session == ses })
	}
}

// freeFor returns how many slots may get a task of the offer's function.
func (ses *Session) freeFor(o *offer) int {
	if ses.holds == 0 {
		return ses.free()
	}
	return max(ses.free()-o.holds.slots, 0)
}

// isHeldFor reports whether all free slots are held against the offer's function.
func (ses *Session) isHeldFor(o *offer) bool { return ses.holds > 0 && ses.freeFor(o) == 0 }

// heldSlots returns how many free slots are held against some function.
func (ses *Session) heldSlots() (most int) {
	if ses.holds == 0 {
		return 0
	}
	for _, o := range ses.offers {
		most = max(most, o.holds.slots)
	}
	return min(most, max(ses.free(), 0))
}

// applyHolds updates the rings and the offers to other balancers. Call it when the holds of a session have changed,
// or its free slots while it has holds.
func (ses *Session) applyHolds() {
	ses.updateRings()
	if ses.free() <= ses.holds+1 { // otherwise it has had a slot for each function, and still has
		ses.group.all.changed = true
	}
}

// check verifies that the holds are in order, and that each of these sessions counts its own.
func (hs slotHolds) check(sessions map[string]*Session) error {
	byOffer := map[*offer]int{}
	for i, h := range hs {
		if h.session.index < 0 {
			return fmt.Errorf("a slot of %s is held, which has left", h.session.WorkerID)
		}
		if i > 0 && h.until.Before(hs[i-1].until) {
			return fmt.Errorf("hold %d ends before the one ahead of it", i)
		}
		byOffer[h.offer]++
	}
	for _, ses := range sessions {
		sum := 0
		for i := range ses.offers {
			o := &ses.offers[i]
			if o.holds.slots != byOffer[o] {
				return fmt.Errorf("%s counts %d holds against %s, and has %d", ses.WorkerID, o.holds.slots, o.fn.name, byOffer[o])
			}
			sum += o.holds.slots
		}
		if ses.holds != sum {
			return fmt.Errorf("%s counts %d holds, and has %d", ses.WorkerID, ses.holds, sum)
		}
	}
	return nil
}
