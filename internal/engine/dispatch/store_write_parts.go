package dispatch

import (
	"slices"

	"reparto/internal/core/lanes"
	"reparto/internal/core/task"
)

// writeParts divides the changes of a large write into parts, each for one call of Store.Write. A reader, a crash or a
// failure may meet the first parts without the others, as it may meet some lanes. So related changes share a part,
// even if that is then larger than was asked for; see package lanes.
//
// A set of related changes that the store can't write in time is the exception, since it would stop all writes for
// ever. Its tasks are then written in their order, and only the changes of each task stay together.
type writeParts struct {
	changes []task.Change
	sets    [][]int // the indexes of the changes that are left; those of a set stay together
}

// newWriteParts returns parts that keep each set of related changes whole, unless it costs more than largestSet.
func newWriteParts(changes []task.Change, largestSet int) *writeParts {
	p := &writeParts{changes: changes}
	for _, set := range lanes.Related(changes) {
		if p.cost(set) > largestSet {
			p.sets = append(p.sets, p.byTask(set)...)
		} else {
			p.sets = append(p.sets, set)
		}
	}
	return p
}

func (p *writeParts) done() bool { return len(p.sets) == 0 }

// next returns the indexes of the next part in ascending order, and its cost. That exceeds size only if the part is a
// single set.
func (p *writeParts) next(size int) (indexes []int, cost int) {
	for ; !p.done(); p.sets = p.sets[1:] {
		more := p.cost(p.sets[0])
		if cost > 0 && cost+more > size {
			break
		}
		indexes, cost = append(indexes, p.sets[0]...), cost+more
	}
	slices.Sort(indexes)
	return indexes, cost
}

func (p *writeParts) cost(set []int) (cost int) {
	for _, i := range set {
		cost += writeCost(p.changes[i : i+1])
	}
	return cost
}

// byTask divides a set into the changes of each task or setting, in the order of their last changes.
func (p *writeParts) byTask(set []int) (sets [][]int) {
	places := map[string]int{}
	for _, i := range slices.Backward(set) {
		key := p.changes[i].Key()
		if _, seen := places[key]; !seen {
			places[key], sets = len(sets), append(sets, nil)
		}
		sets[places[key]] = append(sets[places[key]], i)
	}
	slices.Reverse(sets)
	return sets
}

// writeCost returns the size of a write of these changes; see task.Change.Cost.
func writeCost(changes []task.Change) (cost int) {
	for i := range changes {
		cost += changes[i].Cost() + completionBytes(&changes[i])
	}
	return cost
}
