// Package lanes divides the changes of one write into parts that a store may commit side by side. After a crash or
// a failure, any of these lanes may be stored without the others, so related changes share one. ADR 54 says why
// no others depend on each other.
//
//	laneOf, n := lanes.Divide(changes, 4, 64)
package lanes

import "reparto/internal/core/task"

// bytesPerRow is how many bytes cost a database about as much as a further row.
const bytesPerRow = 2 << 10

// Divide returns the lane of each change, and the number of lanes, which is from 1 to most. None is empty. It makes
// only as many as can have leastRows each on average. With one lane, laneOf is nil.
func Divide(changes []task.Change, most, leastRows int) (laneOf []int, n int) {
	total := 0
	for i := range changes {
		total += rowsOf(&changes[i])
	}
	most = min(most, total/leastRows)
	if most < 2 {
		return nil, 1
	}
	g, known := relate(changes)
	if !known {
		return nil, 1
	}
	rows := make([]int, len(changes)) // of each group, at its first change
	for i := range changes {
		rows[g.first(i)] += rowsOf(&changes[i])
	}
	// Neighbours stay together, since they tend to need the same statements and the same pages.
	laneOf = make([]int, len(changes))
	lane, filled := 0, 0
	for i := range changes {
		if first := g.first(i); first != i {
			laneOf[i] = laneOf[first]
			continue
		}
		if share := total / (most - lane); filled > 0 && filled+(rows[i]+1)/2 > share {
			total -= filled
			lane, filled = lane+1, 0
		}
		laneOf[i] = lane
		filled += rows[i]
	}
	if lane == 0 {
		return nil, 1
	}
	return laneOf, lane + 1
}

// rowsOf estimates the work of storing a change.
func rowsOf(c *task.Change) int {
	bytes := task.NoteBytes(c.Notes)
	if r := c.Record; r != nil {
		bytes += len(r.Outcome.Result)
		if c.New {
			bytes += len(r.Payload)
		}
	}
	return 1 + len(c.Notes) + bytes/bytesPerRow
}

// Related returns the indexes of the changes, in the smallest sets that must share a lane. The sets are in the order
// of their first changes, and each is in ascending order. If a change may be related to any other, there is one set.
func Related(changes []task.Change) (sets [][]int) {
	g, known := relate(changes)
	setOf := make([]int, len(changes))
	for i := range changes {
		first := 0
		if known {
			first = g.first(i)
		}
		if first == i {
			setOf[i], sets = len(sets), append(sets, nil)
		}
		sets[setOf[first]] = append(sets[setOf[first]], i)
	}
	return sets
}
