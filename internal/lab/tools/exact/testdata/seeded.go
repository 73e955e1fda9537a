// The build overlay of internal/lab/tools/exact adds this file to Go's package runtime.

package runtime

import (
	"internal/abi"
	"unsafe"
)

// seeded is the state of a deterministic scheduler for one bubble, which is the group of goroutines of a synctest.Test.
// The scheduler derives from a seed every choice that Go otherwise makes at random. GOMAXPROCS is 1, so no lock is
// needed.
//
// Only one goroutine at a time is allowed to run: it "has the turn". That goroutine keeps the turn while the garbage
// collector, a system call or preemption delays it. So such delays can't change the order in which goroutines run.
var seeded struct {
	bubble *synctestBubble
	turn   guintptr // the one goroutine that may run now; 0 if there is none
	ready  [1 << 18]guintptr
	count  uint32 // how many entries of the array `ready` are in use

	dice, userDice uint64
	// yields is the chance in 1,000 that the scheduler switches goroutines at a mutex or channel. newest is the chance
	// in 1,000 that it picks the goroutine that became ready last.
	yields, newest uint32
	// numbers assigns a serial number to each pointer that is used in a map key. Maps hash that number, since addresses
	// differ between runs. An entry also keeps its object alive, so that the address is not reused.
	numbers map[unsafe.Pointer]uintptr
}

// SeedBubble makes the scheduling in the current synctest.Test depend only on the seed from now on. All other
// goroutines of that test must be blocked, and any test that was seeded earlier must have ended.
//
// `yields` is the chance in 1,000 that an operation on a mutex or channel lets another goroutine run. `newest` is the
// chance in 1,000 that the scheduler picks the goroutine that became ready last, instead of a random one.
func SeedBubble(seed uint64, yields, newest uint32) {
	s, gp := &seeded, getg()
	if gomaxprocs != 1 || gp.bubble == nil {
		panic("SeedBubble needs GOMAXPROCS=1 and a bubble")
	}
	s.dice, s.userDice, s.yields, s.newest = seededMix(seed), seededMix(^seed), yields, newest
	// Keep the pointers' serial numbers from an earlier test: maps that hashed their keys by them may still be in use.
	if s.numbers == nil {
		s.numbers = map[unsafe.Pointer]uintptr{}
	}
	s.turn.set(gp)
	s.bubble = gp.bubble
}

//go:nosplit
func (gp *g) isSeeded() bool { return gp.bubble != nil && gp.bubble == seeded.bubble }

// seededMix is the output function of SplitMix64.
//
//go:nosplit
func seededMix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func seededRoll(dice *uint64) uint64 {
	*dice += 0x9e3779b97f4a7c15
	return seededMix(*dice)
}

func seededBelow(n uint32) uint32 { return uint32(seededRoll(&seeded.dice) % uint64(n)) }

// seededChoice returns a random number below n. In a deterministic test, the number is derived from the seed. The
// runtime uses it to order the cases of a select, and timers that fire at the same instant.
func seededChoice(n uint32) uint32 {
	if getg().isSeeded() {
		return seededBelow(n)
	}
	return cheaprandn(n)
}

// seededUserRand supplies the random numbers of math/rand. In a deterministic test, they are derived from the seed.
//
//go:linkname seededUserRand
func seededUserRand() uint64 {
	if getg().isSeeded() {
		return seededRoll(&seeded.userDice)
	}
	return rand()
}

// seededStatus is called when a goroutine's status changes. If the running goroutine ends, or blocks on another
// goroutine, seededStatus clears seeded.turn, so that the next goroutine can run.
func seededStatus(gp *g, status uint32) {
	why := gp.waitreason
	waitsForAnother := why.isIdleInSynctest() || why.isSyncWait() || why.isChanWait()
	switch {
	case !gp.isSeeded() || gp.goid == 0: // goid 0 is the runtime's system stack, on which timers run
	case status == _Grunning:
		// Record which goroutine runs, since iter.Pull switches goroutines without going through the scheduler.
		seeded.turn.set(gp)
	case gp != seeded.turn.ptr():
	case status == _Gdead, status == _Gwaiting && waitsForAnother:
		seeded.turn = 0
	}
}

// seededPut adds the runnable goroutine gp to the deterministic scheduler's queue. In two cases it returns false, and
// leaves gp to Go's own scheduler: gp is outside the test, or gp is still the one goroutine that may run (seeded.turn).
// In the second case, gp was only interrupted, for example by preemption, and must continue next.
func seededPut(gp *g) bool {
	s := &seeded
	if !gp.isSeeded() || gp == s.turn.ptr() {
		return false
	}
	s.ready[s.count].set(gp)
	s.count++
	// If gp has just yielded, give the other goroutines a chance: swap gp to index 0. seededNext favors the last entry
	// of s.ready, and so would tend to pick gp again.
	if s.turn == 0 {
		s.ready[0], s.ready[s.count-1] = s.ready[s.count-1], s.ready[0]
	}
	return true
}

// seededNext picks the ready goroutine that runs next. It returns nil if none is ready, or if the current goroutine has
// not yet blocked, yielded or ended.
func seededNext() *g {
	s := &seeded
	if s.turn != 0 || s.count == 0 {
		return nil
	}
	i := s.count - 1
	if seededBelow(1000) >= s.newest {
		i = seededBelow(s.count)
	}
	s.count--
	s.turn, s.ready[i] = s.ready[i], s.ready[s.count]
	return s.turn.ptr()
}

// seededPoint may yield to another goroutine, as the seed decides. It is called before operations on channels and
// mutexes. Yielding there imitates a machine with several processors, on which another goroutine could reach the
// channel or mutex first.
//
//go:linkname seededPoint
func seededPoint() {
	gp := getg()
	mayYield := gp.isSeeded() && gp == seeded.turn.ptr() && gp.m.locks == 0
	if mayYield && seededBelow(1000) < seeded.yields {
		Gosched()
	}
}

// seededMark lets seededHash recognize the maps that a deterministic test has created. Every Go map has a random hash
// seed. In the test's maps, the upper 32 bits of the hash seed are set to seededMark.
const seededMark = 0x5eeded00

// seededMapRand returns the random number that a map needs for its hash seed, or for the start of an iteration. It does
// not advance the random generator. So a map that you add for debugging does not change the rest of the run.
//
//go:nosplit
func seededMapRand() uint64 { return seededMark<<32 | seededMix(^seeded.dice)>>32 }

// seededHash hashes the key of a map.
//
//go:linkname seededHash
func seededHash(t *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr {
	if uint64(seed)>>32 != seededMark {
		return t.Hasher(key, 0)
	}
	return seededHashOf(t.Key, key, seed)
}

// seededHashOf hashes a map key of type t. Addresses differ between runs, so it hashes each pointer by a serial number,
// which the pointer gets at its first use in a key.
func seededHashOf(t *_type, p unsafe.Pointer, h uintptr) uintptr {
	if !t.Pointers() || t.Equal == nil {
		return typehash(t, p, h)
	}
	switch t.Kind() {
	case abi.Pointer, abi.UnsafePointer, abi.Chan:
		number := seededNumber(*(*unsafe.Pointer)(p))
		return uintptr(seededMix(seededMix(uint64(h)) + uint64(number)))
	case abi.Interface:
		value := (*eface)(p)
		inner := value._type
		if inner == nil {
			return h
		}
		if t.NumMethod() > 0 {
			inner = (*iface)(p).tab.Type
		}
		if inner.IsDirectIface() {
			return seededHashOf(inner, unsafe.Pointer(&value.data), h)
		}
		return seededHashOf(inner, value.data, h)
	case abi.Struct:
		for _, field := range t.StructType().Fields {
			if !field.Name.IsBlank() {
				h = seededHashOf(field.Typ, add(p, field.Offset), h)
			}
		}
		return h
	case abi.Array:
		for i := range t.ArrayType().Len {
			h = seededHashOf(t.Elem(), add(p, i*t.Elem().Size_), h)
		}
		return h
	}
	return typehash(t, p, h)
}

// seededNumber returns the serial number of a pointer, and assigns the next number to a new pointer.
func seededNumber(p unsafe.Pointer) uintptr {
	if stack := getg().stack; stack.lo <= uintptr(p) && uintptr(p) < stack.hi {
		// A pointer into the stack needs no serial number. Go allocates an object on the heap if the program stores a
		// pointer to it in a map key. So p is in no map, and the caller is only looking p up. That lookup finds
		// nothing, whatever number is returned here.
		return 0
	}
	mp := acquirem()
	number := seeded.numbers[p]
	if number == 0 {
		number = uintptr(len(seeded.numbers) + 1)
		seeded.numbers[p] = number
	}
	releasem(mp)
	return number
}

// seededSort replaces the order in which a select of a deterministic test locks its channels and waits on them. Go's own
// sort is not stable. So if two cases have the same channel, the addresses of the other channels would decide which
// case is woken. This sort keeps such cases in pollorder, which the seed has decided.
func seededSort(cases []scase, pollorder, lockorder []uint16) {
	if !getg().isSeeded() {
		return
	}
	for i, next := range pollorder {
		for ; i > 0 && seededSortKey(cases[lockorder[i-1]].c) > seededSortKey(cases[next].c); i-- {
			lockorder[i] = lockorder[i-1]
		}
		lockorder[i] = next
	}
}

// seededSortKey makes a select start its timers in the same order in every run. A select starts them in the order of
// their channels' keys. Go's own key is the channel's address, which differs between runs. So the key of a timer's
// channel is its serial number from seededNumber.
func seededSortKey(c *hchan) uintptr {
	if c.timer != nil {
		return seededNumber(unsafe.Pointer(c))
	}
	return c.sortkey()
}
