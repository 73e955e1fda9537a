package balance

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"reparto/internal/core/task"
)

// unit is what takes turns: a line, the rivals of a key, or any other task.
type unit struct {
	function, owner, key string
	seq                  uint64 // 0 unless it is a single task
}

func (u unit) compare(o unit) int {
	return cmp.Or(strings.Compare(u.function, o.function), strings.Compare(u.owner, o.owner), strings.Compare(u.key, o.key), cmp.Compare(u.seq, o.seq))
}

// candidate is a task that a round may choose.
type candidate struct {
	unit
	wrapped bool // its unit comes after the end of the cycle
	blocked bool // it is a single task that waits for its time or for other tasks
	id      string
	number  uint64       // Record.Seq
	record  *task.Record // nil if the task was in memory
}

func compareCandidates(a, b candidate) int {
	return cmp.Or(btoi(a.wrapped)-btoi(b.wrapped), a.compare(b.unit), cmp.Compare(a.number, b.number), strings.Compare(a.id, b.id))
}

// choice divides the reserve among the candidates of a round. All units take turns in one cycle. So that
// those that can't run don't set the pace, up to half goes to the units in which a task has just ended,
// and then to the functions that have workers, each with a cycle of its own.
type choice struct {
	turns
	moved       map[unit]bool
	all, moving selection
	served      map[string]*selection // by function; fixed for the round, so that each gets whole lines
}

// turns holds what has had the last turn of each cycle.
type turns struct {
	last       unit
	lastServed string
	lastOf     map[string]unit // by function
}

func newChoice(size int, from turns, moved map[unit]bool, served []string) *choice {
	x := &choice{
		turns: turns{from.last, from.lastServed, map[string]unit{}}, moved: moved, served: map[string]*selection{},
		all: selection{size: size, depth: size}, moving: selection{size: size / 2, depth: size / 2},
	}
	for _, name := range served {
		share := max(size/2/len(served), minDepth)
		x.served[name], x.lastOf[name] = &selection{size: share, depth: share}, from.lastOf[name]
	}
	return x
}

func (x *choice) add(c candidate) {
	if c.wrapped = c.compare(x.last) <= 0; x.moved[c.unit] {
		x.moving.add(c)
		return
	}
	x.all.add(c)
	if own := x.served[c.function]; own != nil && !c.blocked {
		c.wrapped = c.compare(x.lastOf[c.function]) <= 0
		own.add(c)
	}
}

// end returns the chosen candidates, those of a unit together, and advances the turns.
func (x *choice) end() []candidate {
	x.all.trim()
	x.moving.trim()
	chosen, served, hasTurn := x.moving.kept, x.servedInTurn(), map[unit]bool{}
	spared := min(len(served), x.moving.size-len(chosen))
	for _, c := range x.all.kept {
		if room := x.all.size - len(chosen); room == 0 || room <= spared && !hasTurn[c.unit] { // rivals may need their whole turn
			break
		}
		chosen, hasTurn[c.unit], x.last = append(chosen, c), true, c.unit
	}
	for _, c := range served {
		if len(chosen) == x.all.size {
			break
		}
		if x.lastServed, x.lastOf[c.function] = c.function, c.unit; !hasTurn[c.unit] {
			chosen = append(chosen, c)
		}
	}
	return chosen
}

// servedInTurn returns the candidates of the served functions, beginning with the one whose turn it is.
func (x *choice) servedInTurn() (all []candidate) {
	names := slices.Sorted(maps.Keys(x.served))
	i, found := slices.BinarySearch(names, x.lastServed)
	i += btoi(found)
	for _, name := range slices.Concat(names[i:], names[:i]) {
		x.served[name].trim()
		all = append(all, x.served[name].kept...)
	}
	return all
}

// selection keeps the first candidates of a round, which arrive in any order. What it keeps of a line
// is a prefix of the line's candidates.
type selection struct {
	size  int
	depth int // how many of one line; it shrinks so that lines can run side by side
	kept  []candidate
	end   *candidate // the first that did not fit, or nil
}

const (
	minReserve, maxReserve = 4, 20_000
	minDepth               = 4
)

func (x *selection) add(c candidate) {
	if x.end != nil && compareCandidates(c, *x.end) >= 0 {
		return
	}
	if c.record != nil {
		c.record = c.record.Clone() // its page is reused
	}
	if x.kept = append(x.kept, c); len(x.kept) >= 2*x.size {
		x.trim()
	}
}

// trim sorts the candidates, and drops those that don't fit.
func (x *selection) trim() {
	slices.SortFunc(x.kept, compareCandidates)
	for x.limitDepth(); len(x.kept) > x.size && x.depth > minDepth; x.limitDepth() {
		x.depth = max(x.depth*3/4, minDepth)
	}
	if len(x.kept) > x.size {
		x.end = new(x.kept[x.size])
		x.kept = slices.Delete(x.kept, x.size, len(x.kept))
	}
}

func (x *selection) limitDepth() {
	var line unit
	n := 0
	x.kept = slices.DeleteFunc(x.kept, func(c candidate) bool {
		if c.unit != line {
			line, n = c.unit, 0
		}
		n++
		return n > x.depth
	})
}
