package balance

import (
	"fmt"
	"maps"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/ring"
)

// If all errors of a streak have one key, that key's payloads are the likely cause, for example the requests of one
// chat. The successes of other keys then prove nothing against the worker. So the ring moves only that key to another
// worker (keyMoved). Once the key has succeeded there, it returns (keyReturned), and the worker's next error makes the
// worker failing. Blaming the worker at that success would blame it whenever a caller has corrected its requests.

// streakKeys has the key of each streak whose errors all have one key. A streak has at most one entry, so the table is
// never larger than the number of offers. It is nil while it is empty, since a map does not shrink.
type streakKeys map[streakKeyID]streakKey

type streakKeyID struct {
	fn  *function
	key ring.KeyHash
}

// streakKey is what is known of one key in streakKeys.
type streakKey struct {
	streaks int // how many have the key; at least 1
	// latestStart is when the key's latest success at a sound worker began; zero if it has had none in the table.
	latestStart time.Time
}

// noteError updates the key of the offer's streak. Call it before the streak counts the error.
func (ks *streakKeys) noteError(o *offer, key ring.KeyHash) {
	switch {
	case o.streak.length == 0:
		ks.add(o, key)
	case o.streak.key != key:
		ks.remove(o)
	}
}

func (ks *streakKeys) add(o *offer, key ring.KeyHash) {
	if key == 0 {
		return
	}
	if *ks == nil {
		*ks = streakKeys{}
	}
	o.streak.key = key
	id := streakKeyID{o.fn, key}
	k := (*ks)[id]
	k.streaks++
	(*ks)[id] = k
}

// remove makes the offer's streak one without a common key.
func (ks *streakKeys) remove(o *offer) {
	if o.streak.key == 0 {
		return
	}
	id := streakKeyID{o.fn, o.streak.key}
	o.streak.key = 0
	k := (*ks)[id]
	k.streaks--
	switch {
	case k.streaks > 0:
		(*ks)[id] = k
	case len(*ks) > 1:
		delete(*ks, id)
	default:
		*ks = nil
	}
}

// noteSuccess records a success at a sound worker. It returns the task's key if a streak has that key, and otherwise 0.
func (ks streakKeys) noteSuccess(end *attemptEnd) ring.KeyHash {
	if len(ks) == 0 {
		return 0
	}
	id := streakKeyID{end.entry.fn, ring.HashKey(end.entry.task.Key)}
	k, found := ks[id]
	if !found {
		return 0
	}
	k.latestStart = clock.Later(k.latestStart, end.session.joined.Add(end.began))
	ks[id] = k
	return id.key
}

// hasSucceededElsewhere reports whether a task with the key of the offer's streak has begun during that streak, and has
// succeeded. A success at the offer's own worker would have ended the streak.
func (ks streakKeys) hasSucceededElsewhere(ses *Session, o *offer) bool {
	return !ks[streakKeyID{o.fn, o.streak.key}].latestStart.Before(ses.joined.Add(o.streak.first))
}

// check verifies that the table counts exactly the streaks of these sessions.
func (ks streakKeys) check(sessions map[string]*Session) error {
	want := map[streakKeyID]int{}
	for _, ses := range sessions {
		for _, o := range ses.offers {
			if o.streak.key != 0 {
				want[streakKeyID{o.fn, o.streak.key}]++
			}
			lacksKey := o.mark.blamesKey() && o.streak.key == 0
			if lacksKey || o.streak.key != 0 && o.streak.length == 0 {
				return fmt.Errorf("%s has the mark %d for %s, after %d errors with the key %x",
					ses.WorkerID, o.mark, o.fn.name, o.streak.length, o.streak.key)
			}
		}
	}
	if !maps.EqualFunc(ks, want, func(k streakKey, streaks int) bool { return k.streaks == streaks }) {
		return fmt.Errorf("the keys of streaks are counted as %v, and are %v", ks, want)
	}
	return nil
}

// keyOutage returns the offer of f with the latest error among the streaks that blame a key, if these streaks show that
// the function is failing; otherwise nil. They do if the function has had no success since they began, and they are at
// two workers, or at the only one. That covers a pool in which all tasks have the same key.
func (f *function) keyOutage() (ses *Session, latest *offer) {
	var lastSuccess, lastError time.Time
	for _, member := range f.ring.Members {
		lastSuccess = clock.Later(lastSuccess, member.offerOf(f).lastSuccessTime(member))
	}
	workers, streaks := 0, 0
	for _, member := range f.ring.Members {
		if member.remote() || !member.takesTasks() {
			continue
		}
		workers++
		o := member.offerOf(f)
		if !o.mark.blamesKey() || !member.joined.Add(o.streak.first).After(lastSuccess) {
			continue
		}
		streaks++
		if at := member.joined.Add(o.streak.last); at.After(lastError) {
			lastError, ses, latest = at, member, o
		}
	}
	if streaks < min(2, workers) {
		return nil, nil
	}
	return ses, latest
}
