package balance

import (
	"cmp"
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
	id      string
	number  uint64       // Record.Seq
	record  *task.Record // nil if the task was in memory
}

func compareCandidates(a, b candidate) int {
	return cmp.Or(btoi(a.wrapped)-btoi(b.wrapped), a.compare(b.unit), cmp.Compare(a.number, b.number), strings.Compare(a.id, b.id))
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
