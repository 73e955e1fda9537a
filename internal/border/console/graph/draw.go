// Package graph lays out the dependencies of a run.
//
//	drawing := graph.Draw(run.Nodes, task.GetCause().GetTaskId())
package graph

import (
	"cmp"
	"fmt"
	"slices"

	"reparto/internal/wire/runs"
)

// A graph with more tasks, or more in one column, is folded by function.
const (
	maxBoxes     = 30
	maxPerColumn = 6
)

// Sizes in pixels. Two boxes fit a phone.
const (
	BoxWidth   = 152
	LineHeight = 16
	gap        = 8
	columnGap  = 40
)

// Drawing has the dependencies to the left of the tasks that wait for them.
type Drawing struct {
	Width, Height int
	Boxes         []*Box
	// Edges are paths of SVG.
	Edges []string
	// Omitted counts the tasks that have no box.
	Omitted int
}

// Box shows one task, or several of one function.
type Box struct {
	X, Y, Height int
	// Nodes begins with one of the lowest level.
	Nodes  []*runs.Node
	States []runs.Count
}

// Draw arranges the nodes that have dependencies or dependents. The first node and the cause of its
// failure, if any, are never folded.
func Draw(nodes []*runs.Node, cause string) Drawing {
	focus := nodes[0]
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *runs.Node) bool { return len(n.After)+len(n.Dependents) == 0 })
	fold, perColumn := len(nodes) > maxBoxes, map[int]int{}
	for _, n := range nodes {
		perColumn[n.Level]++
		fold = fold || perColumn[n.Level] > maxPerColumn
	}
	// Levels stay apart unless there are too many, as in a long chain.
	type group struct {
		function string
		level    int
	}
	var d Drawing
	boxOf, groups := map[*runs.Node]*Box{}, map[group]*Box{}
	for _, n := range nodes {
		own, g := !fold || n == focus || n.ID == cause, group{n.Function, n.Level}
		if len(perColumn) > maxPerColumn {
			g.level = cmp.Compare(n.Level, focus.Level)
		}
		b := groups[g]
		if own || b == nil {
			if len(d.Boxes) >= maxBoxes && !own {
				d.Omitted++
				continue
			}
			b = &Box{}
			if d.Boxes = append(d.Boxes, b); !own {
				groups[g] = b
			}
		}
		b.Nodes, boxOf[n] = append(b.Nodes, n), b
	}
	d.place()
	d.connect(nodes, boxOf)
	return d
}

// place puts the boxes into centred columns. A box has two lines, and one for each state.
func (d *Drawing) place() {
	for _, b := range d.Boxes {
		slices.SortFunc(b.Nodes, runs.Compare)
		b.States = runs.Counts(b.Nodes)
		b.Height = (2+len(b.States))*LineHeight + gap
	}
	slices.SortFunc(d.Boxes, func(a, b *Box) int { return runs.Compare(a.Nodes[0], b.Nodes[0]) })
	heights := map[int]int{} // of the columns, by X
	for i, b := range d.Boxes {
		if i > 0 {
			before := d.Boxes[i-1]
			if b.X, b.Y = before.X, heights[before.X]+gap; b.Nodes[0].Level != before.Nodes[0].Level {
				b.X, b.Y = before.X+BoxWidth+columnGap, 0
			}
		}
		heights[b.X] = b.Y + b.Height
		d.Width, d.Height = b.X+BoxWidth, max(d.Height, heights[b.X])
	}
	for _, b := range d.Boxes {
		b.Y += (d.Height - heights[b.X]) / 2
	}
}

// connect draws one edge between any two boxes with a dependency, if it leads to the right. In a folded
// graph, tasks may also wait for those of their own box or a later one.
func (d *Drawing) connect(nodes []*runs.Node, boxOf map[*runs.Node]*Box) {
	drawn := map[[2]*Box]bool{}
	for _, n := range nodes {
		for _, dependency := range n.After {
			from, to := boxOf[dependency], boxOf[n]
			if from == nil || to == nil || from.X >= to.X || drawn[[2]*Box{from, to}] {
				continue
			}
			drawn[[2]*Box{from, to}] = true
			x1, y1, x2, y2 := from.X+BoxWidth, from.Y+from.Height/2, to.X, to.Y+to.Height/2
			const arrowhead = "m-5 -4l5 4l-5 4"
			d.Edges = append(d.Edges, fmt.Sprintf("M%d %dC%d %d %d %d %d %dh6%s", x1, y1, x1+columnGap/2, y1, x2-columnGap/2-6, y2, x2-6, y2, arrowhead))
		}
	}
}
