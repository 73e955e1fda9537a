package graph

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// A graph with more tasks, or more in one row, is folded by function.
const (
	maxBoxes  = 30
	maxPerRow = 8
)

// Sizes in pixels. Three boxes fit a phone.
const (
	BoxWidth   = 108
	LineHeight = 16
	gap        = 8
	rowGap     = 32
)

// Drawing has the dependencies above the tasks that wait for them.
type Drawing struct {
	Width, Height int
	Boxes         []*Box
	// Edges are paths of SVG.
	Edges []string
	// Unread counts the tasks of that state, and Omitted those that have no box.
	Unread, Omitted int
}

// Box shows one task, or several of one function.
type Box struct {
	X, Y, Height int
	Function     string
	// ID is that of the only task, or else the beginning that the IDs share.
	ID    string
	Tasks int
	// States has the most urgent first.
	States []Count
	// Cause is set for the task at which the failure began.
	Cause bool

	depth int // the least of its tasks'
}

// Count is how many tasks of a box are in a state.
type Count struct {
	State State
	Tasks int
}

var urgency = []State{"FAILED", "EXPIRED", "CANCELLED", "RUNNING", "QUEUED", "SCHEDULED", Waiting, "SUCCEEDED", Gone, Unread}

// Draw arranges the nodes of Read. The first node and the cause of its failure, if any, are
// never folded.
func Draw(nodes []Node, cause string) Drawing {
	depths, perRow := depthsOf(nodes), map[int]int{}
	for _, depth := range depths {
		perRow[depth]++
	}
	fold := len(nodes) > maxBoxes || slices.Max(slices.Collect(maps.Values(perRow))) > maxPerRow

	var d Drawing
	type group struct {
		function string
		state    State // of tasks without a function
	}
	boxOf, groups := map[string]*Box{}, map[group]*Box{}
	for i, n := range nodes {
		own, g := !fold || i == 0 || n.ID == cause, group{function: n.Function}
		if n.Function == "" {
			g.state = n.State
		}
		if n.State == Unread {
			d.Unread++
		}
		b := groups[g]
		if own || b == nil {
			if len(d.Boxes) >= maxBoxes && !own {
				d.Omitted++
				continue
			}
			b = &Box{Function: n.Function, ID: n.ID, Cause: n.ID == cause, depth: depths[n.ID]}
			if d.Boxes = append(d.Boxes, b); !own {
				groups[g] = b
			}
		}
		b.add(n, depths[n.ID])
		boxOf[n.ID] = b
	}
	d.place()
	d.connect(nodes, boxOf)
	return d
}

// depthsOf returns the length of the longest path to each node. IDs can be used again, so the
// nodes may form a circle; such a node keeps the depth that it has by then.
func depthsOf(nodes []Node) map[string]int {
	after, dependents, depths := map[string][]string{}, map[string]int{}, map[string]int{nodes[0].ID: 0}
	for _, n := range nodes {
		after[n.ID] = n.After
		for _, id := range n.After {
			dependents[id]++
			depths[id] = 1
		}
	}
	last := nodes[0].ID
	depths[last] = 0
	for ready := []string{last}; len(ready) > 0; ready = ready[1:] {
		for _, id := range after[ready[0]] {
			if id == last {
				continue
			}
			depths[id] = max(depths[id], depths[ready[0]]+1)
			if dependents[id]--; dependents[id] == 0 {
				ready = append(ready, id)
			}
		}
	}
	return depths
}

func (b *Box) add(n Node, depth int) {
	b.Tasks, b.depth = b.Tasks+1, min(b.depth, depth)
	shared := 0
	for shared < min(len(b.ID), len(n.ID)) && b.ID[shared] == n.ID[shared] {
		shared++
	}
	b.ID = b.ID[:shared]
	i, found := slices.BinarySearchFunc(b.States, n.State, func(c Count, s State) int {
		return cmp.Compare(slices.Index(urgency, c.State), slices.Index(urgency, s))
	})
	if !found {
		b.States = slices.Insert(b.States, i, Count{State: n.State})
	}
	b.States[i].Tasks++
}

// place puts the boxes into centred rows. A box has two lines, and one for each state.
func (d *Drawing) place() {
	slices.SortStableFunc(d.Boxes, func(a, b *Box) int { return cmp.Compare(b.depth, a.depth) })
	var rows [][]*Box
	for i, b := range d.Boxes {
		if i == 0 || b.depth != d.Boxes[i-1].depth || len(rows[len(rows)-1]) == maxPerRow {
			rows = append(rows, nil)
		}
		rows[len(rows)-1] = append(rows[len(rows)-1], b)
		d.Width = max(d.Width, len(rows[len(rows)-1])*(BoxWidth+gap)-gap)
	}
	for _, row := range rows {
		left, bottom := (d.Width-len(row)*(BoxWidth+gap)+gap)/2, d.Height
		for i, b := range row {
			b.X, b.Y, b.Height = left+i*(BoxWidth+gap), d.Height, (2+len(b.States))*LineHeight+gap
			bottom = max(bottom, b.Y+b.Height)
		}
		d.Height = bottom + rowGap
	}
	d.Height -= rowGap
}

// connect draws one edge between any two boxes with a dependency, if it leads downward. In a folded
// graph, tasks may also wait for those of their own box or a lower one.
func (d *Drawing) connect(nodes []Node, boxOf map[string]*Box) {
	drawn := map[[2]*Box]bool{}
	for _, n := range nodes {
		for _, id := range n.After {
			from, to := boxOf[id], boxOf[n.ID]
			if from == nil || to == nil || from.Y >= to.Y || drawn[[2]*Box{from, to}] {
				continue
			}
			drawn[[2]*Box{from, to}] = true
			x1, y1, x2, y2 := from.X+BoxWidth/2, from.Y+from.Height, to.X+BoxWidth/2, to.Y
			d.Edges = append(d.Edges, fmt.Sprintf("M%d %dC%d %d %d %d %d %d", x1, y1, x1, y1+rowGap/2, x2, y2-rowGap/2, x2, y2))
		}
	}
}
