package ring

import "iter"

// KeyHash stands for a task's key, so that remembering a key takes a fixed amount of memory. 0 means no key.
type KeyHash uint64

// HashKey returns the KeyHash of a key, which may be empty.
func HashKey(key string) KeyHash {
	if key == "" {
		return 0
	}
	return KeyHash(hash(key))
}

// SetMovedKey moves one key away from a member, in place of any earlier key; 0 moves none. Under every policy, a task
// with that key then goes to another free member, as long as CanSpareTroubled holds.
func (r *Ring[S]) SetMovedKey(pos int, key KeyHash) {
	p := &r.places[pos]
	if p.movedKey != 0 {
		r.counts.movedKeys--
	}
	p.movedKey = key
	if key != 0 {
		r.counts.movedKeys++
	}
}

// MovedFrom returns an iterator over the members from which a key is moved.
func (r *Ring[S]) MovedFrom(key KeyHash) iter.Seq[*S] {
	return func(yield func(*S) bool) {
		for pos := 0; pos < len(r.places) && r.counts.movedKeys > 0; pos++ {
			p := &r.places[pos]
			if p.movedKey == key && !yield(p.session) {
				return
			}
		}
	}
}

// HasFreeBeside reports whether a worker is free other than the one at pos.
func (r *Ring[S]) HasFreeBeside(pos int) bool {
	next := r.free.from(pos + 1)
	return next >= 0 && next != pos
}

// isMovedFrom reports whether a task should go to another member than the one at pos, because of its key.
func (r *Ring[S]) isMovedFrom(pos int, q Request) bool {
	moved := r.places[pos].movedKey
	return moved != 0 && moved == HashKey(q.Key) && r.CanSpareTroubled()
}

// substituteFor returns the next member after pos that may get a task whose key is moved from pos. If there is none,
// it returns pos, since no task waits for a certain member.
func (r *Ring[S]) substituteFor(pos int, q Request) int {
	free := r.turnsOf(q.Kind)
	for next := free.from(pos + 1); next != pos; next = free.from(next + 1) {
		if r.mayChoose(next, q) {
			return next
		}
	}
	return pos
}
