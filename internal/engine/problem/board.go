package problem

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// MaxOfAKind is how many facts of one kind a Board lists. It bounds its memory, and the messages that carry it.
const MaxOfAKind = 100

// entry is a Fact on a Board.
type entry struct {
	Fact
	since time.Time
	bytes int
	// These are set by Fail.
	attempt     string
	last, until time.Time
}

func newEntry(now time.Time, f Fact, earlier []entry) entry {
	e := entry{since: now.Add(-f.For)}
	e.Fact, e.bytes = f.bounded()
	if i := slices.IndexFunc(earlier, e.isSame); i >= 0 && f.For == 0 {
		e.since = earlier[i].since
	}
	return e
}

func (e entry) isSame(o entry) bool { return e.Function == o.Function && e.Subject == o.Subject }

func (e entry) lapsed() bool { return !e.until.IsZero() && !time.Now().Before(e.until) }

// shows reports whether the fact has outlasted its delay, and goes on.
func (e entry) shows(now time.Time) bool {
	return cmp.Or(e.last, now).Sub(e.since) >= cmp.Or(e.Delay, e.Kind.Row().Delay) && !e.lapsed()
}

// source is the method by which facts are reported. Each replaces only its own.
type source uint8

const (
	bySet source = iota
	byFail
	bySetDetected
)

// shelf has the facts of one kind from one source.
type shelf struct {
	kind   Kind
	source source
}

// Board holds the present facts. The zero value is empty. Methods may be called concurrently, and don't block.
type Board struct {
	bytes atomic.Int64 // of the entries, and of a Log's pauses

	mu      sync.Mutex
	shelves map[shelf][]entry // none is empty, or has over MaxOfAKind+1 entries
}

// Bytes returns the memory that the Board and its Log take.
func (b *Board) Bytes() int { return int(b.bytes.Load()) }

// put replaces the entries of a shelf. The caller holds b.mu, and has not changed the old entries.
func (b *Board) put(s shelf, entries []entry) {
	for _, e := range b.shelves[s] {
		b.bytes.Add(int64(-e.bytes))
	}
	for _, e := range entries {
		b.bytes.Add(int64(e.bytes))
	}
	if len(entries) == 0 {
		delete(b.shelves, s)
		return
	}
	if b.shelves == nil {
		b.shelves = map[shelf][]entry{}
	}
	b.shelves[s] = entries
}

func (b *Board) set(s shelf, all []Fact) {
	var entries []entry
	for _, f := range all[:min(len(all), MaxOfAKind+1)] { // one more shows that the list is cut
		f.Kind = s.kind
		entries = append(entries, newEntry(time.Now(), f, b.shelves[s]))
	}
	b.put(s, entries)
}

// Set replaces the facts that it has set for a kind. One with the same function and subject as before keeps its age.
func (b *Board) Set(kind Kind, all ...Fact) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.set(shelf{kind, bySet}, all)
}

// Findings collects facts of any kinds, and drops those for which a Board has no room.
type Findings map[Kind][]Fact

// Add adds a fact.
func (all Findings) Add(f Fact) {
	if len(all[f.Kind]) <= MaxOfAKind {
		all[f.Kind] = append(all[f.Kind], f)
	}
}

// SetDetected replaces the facts of its previous call, as Set does, and no others. It is for the one caller that
// examines the whole balancer from time to time.
func (b *Board) SetDetected(all Findings) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range Table {
		b.set(shelf{Table[i].Kind, bySetDetected}, all[Table[i].Kind])
	}
}

// Fail reports that an attempt has failed which will probably be repeated within the given time. Its
// fact ends if that time passes without a failure, or by Mend for the last attempt.
func (b *Board) Fail(f Fact, attempt string, within time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, now := shelf{f.Kind, byFail}, time.Now()
	all := slices.DeleteFunc(slices.Clone(b.shelves[s]), entry.lapsed)
	e := newEntry(now, f, all)
	e.attempt, e.last, e.until = attempt, now, now.Add(within)
	if i := slices.IndexFunc(all, e.isSame); i >= 0 {
		all[i] = e
	} else if len(all) <= MaxOfAKind {
		all = append(all, e)
	}
	b.put(s, all)
}

// Mend reports that an attempt has succeeded; see Fail.
func (b *Board) Mend(kind Kind, attempt string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, isOver := shelf{kind, byFail}, func(e entry) bool { return e.attempt == attempt || e.lapsed() }
	if slices.ContainsFunc(b.shelves[s], isOver) {
		b.put(s, slices.DeleteFunc(slices.Clone(b.shelves[s]), isOver))
	}
}

// List returns the facts that have outlasted their delays, in the order of Table. They must not be modified. cut has
// the kinds of which there may be more.
func (b *Board) List() (all []Fact, cut []Kind) { return b.list(true) }

func (b *Board) list(withDetected bool) (all []Fact, cut []Kind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.shelves) == 0 {
		return nil, nil
	}
	now := time.Now()
	for i := range Table {
		kind, first := Table[i].Kind, len(all)
		entries := slices.Concat(b.shelves[shelf{kind, bySet}], b.shelves[shelf{kind, byFail}])
		if withDetected {
			entries = append(entries, b.shelves[shelf{kind, bySetDetected}]...)
		}
		for _, e := range entries {
			if e.shows(now) {
				e.For = now.Sub(e.since)
				all = append(all, e.Fact)
			}
		}
		if len(entries) > MaxOfAKind {
			all, cut = all[:min(len(all), first+MaxOfAKind)], append(cut, kind)
		}
	}
	return all, cut
}

// Stalls returns the stalls that parts have reported by Set and Fail.
func (b *Board) Stalls() []Stall {
	facts, _ := b.list(false)
	return Stalls(facts)
}

// StallsOf returns those of them that may delay a task of a function.
func (b *Board) StallsOf(function string) []Stall {
	return slices.DeleteFunc(b.Stalls(), func(s Stall) bool {
		ofOther := s.Function != "" && s.Function != function
		return ofOther || s.Kind.Row().Area == OutboxArea
	})
}
