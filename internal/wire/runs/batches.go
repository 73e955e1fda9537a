package runs

import (
	"slices"
	"time"
)

// Limits that tell which children were started together.
const (
	// partsPause is the longest pause between the parts in which a handler starts very many children.
	partsPause = 5 * time.Second
	// longPause separates two children also if the first has not ended.
	longPause = time.Minute
	// lastBatches is how many batches of one parent keep their order. Earlier ones are folded by function.
	lastBatches = 120
)

// batch is tasks of one function that may share a row.
type batch struct {
	nodes []*Node   // in the order of Compare; never empty
	end   time.Time // the last outcome
	open  bool      // a task has no outcome
}

func (b *batch) add(n *Node) {
	b.nodes = append(b.nodes, n)
	b.end = latest(b.end, n.Finished)
	b.open = b.open || n.Finished.IsZero()
}

// takes reports whether n was started together with the batch. before is the sibling that precedes n.
func (b *batch) takes(n, before *Node) bool {
	last := b.nodes[len(b.nodes)-1]
	pause := n.Enqueued.Sub(last.Enqueued)
	if pause <= 0 || len(b.nodes) > smallRun && last == before && pause < partsPause {
		return true
	}
	return pause < longPause && (b.open || b.end.After(n.Enqueued))
}

// byFunction returns one batch for each function.
func byFunction(nodes []*Node) []*batch {
	return split(nodes, func(*batch, *Node, *Node) bool { return true })
}

// byStart returns the children of one task in the batches in which it has started them.
func byStart(children []*Node) []*batch {
	all := split(children, (*batch).takes)
	if len(all) <= lastBatches {
		return all
	}
	var earlier []*Node
	for _, b := range all[:len(all)-lastBatches] {
		earlier = append(earlier, b.nodes...)
	}
	return append(byFunction(earlier), all[len(all)-lastBatches:]...)
}

// split adds each task to the last batch of its function if that takes it, and else to a new one.
func split(nodes []*Node, takes func(b *batch, n, before *Node) bool) (all []*batch) {
	last := map[string]*batch{}
	var before *Node
	for _, n := range slices.SortedFunc(slices.Values(nodes), Compare) {
		b := last[n.Function]
		if b == nil || !takes(b, n, before) {
			b = &batch{}
			last[n.Function] = b
			all = append(all, b)
		}
		b.add(n)
		before = n
	}
	return all
}
