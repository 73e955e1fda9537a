package ring

import "math/bits"

// byKey gives a task to the member that its key ranks first, among those that take it and are not too busy. The ranks
// follow only from the key and the members' IDs (rendezvous hashing). So all balancers agree on them, and a member that
// joins or leaves moves only its own keys. A task without a key is left to leastBusy.
type byKey[S any] struct{}

// A member is too busy at busyFactor times the share of the least busy one, plus busySlack tasks. A bound that
// follows the average would let one hot key leave members idle.
const busyFactor, busySlack = 2, 4

// Choose implements policy.
func (byKey[S]) Choose(r *Ring[S], q Request, turn int) int {
	var fallback leastBusy[S]
	isProbe := r.isPassedOver(turn) && fallback.Choose(r, q, turn) == turn
	if q.Key == "" || isProbe {
		return fallback.Choose(r, q, turn)
	}
	standings, key := r.balancing.standings, hash(q.Key)
	best, bestScore := -1, uint64(0)
	leastShare, knowsLeast := 0.0, false
	for pos := nextAbove(standings, 0, key, 0); pos >= 0; pos = nextAbove(standings, pos+1, key, bestScore) {
		if !r.mayChoose(pos, q) {
			continue
		}
		w := r.worker(pos)
		if w.Used >= busySlack && !knowsLeast {
			_, leastShare = fallback.find(r, q, turn)
			knowsLeast = true
		}
		if float64(w.Used) < busyFactor*leastShare*float64(w.Slots)+busySlack {
			best, bestScore = pos, score(key, standings[pos].idHash)
		}
	}
	if best < 0 { // all free members are congested or passed over, or the key is moved from them
		return fallback.Choose(r, q, turn)
	}
	return best
}

// nextAbove returns the first position from pos on whose score for a key is above bound, or -1. It is the only loop
// over all members, so keep it small.
func nextAbove(standings []standing, pos int, key, bound uint64) int {
	for ; pos < len(standings); pos++ {
		if score(key, standings[pos].idHash) > bound {
			return pos
		}
	}
	return -1
}

// score ranks a member for a key; the highest is first. A change of score, hash or mix moves all keys, and makes
// balancers of different versions disagree.
func score(keyHash, idHash uint64) uint64 {
	high, low := bits.Mul64(keyHash, idHash)
	return high ^ low
}

// hash is FNV-1a, followed by mix.
func hash(text string) uint64 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * 0x100000001b3
	}
	return mix(h)
}

// mix is a step of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
