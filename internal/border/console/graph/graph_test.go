package graph

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"reparto/internal/wire/runs"
)

func node(id, function string, state runs.State, after ...*runs.Node) *runs.Node {
	n := &runs.Node{ID: id, Function: function, State: state, After: after}
	for _, d := range after {
		d.Dependents, n.Level = append(d.Dependents, n), max(n.Level, d.Level+1)
	}
	return n
}

// columns returns the boxes as text, with | between columns.
func columns(d Drawing) string {
	var b strings.Builder
	for i, box := range d.Boxes {
		if i > 0 && box.X != d.Boxes[i-1].X {
			b.WriteString("| ")
		}
		fmt.Fprint(&b, box.Nodes[0].ID, box.States, " ")
	}
	return strings.TrimSpace(b.String())
}

func TestDraw_SmallGraph_HasEachTaskAfterAllItsDependencies(t *testing.T) {
	a := node("a", "f", runs.Succeeded)
	b, c := node("b", "f", runs.Failed, a), node("c", "f", runs.Succeeded, a)
	d := Draw([]*runs.Node{b, a, node("d", "f", runs.Cancelled, a, b, c), c, node("child", "f", runs.Failed)}, "")
	if got, want := columns(d), "a[{SUCCEEDED 1}] | b[{FAILED 1}] c[{SUCCEEDED 1}] | d[{CANCELLED 1}]"; got != want || len(d.Edges) != 5 {
		t.Errorf("%s with %d edges; want %s with 5", got, len(d.Edges), want)
	}
}

func TestDraw_LargeGraph_IsFoldedByFunctionExceptTheCause(t *testing.T) {
	var pages []*runs.Node
	for i := range 1000 {
		pages = append(pages, node(fmt.Sprint("page-", i), "ocr", map[bool]runs.State{true: runs.Failed, false: runs.Succeeded}[i%100 == 7]))
	}
	d := Draw(slices.Concat([]*runs.Node{node("book", "merge", runs.Cancelled, pages...)}, pages), "page-7")
	if got, want := columns(d), "page-0[{FAILED 9} {SUCCEEDED 990}] page-7[{FAILED 1}] | book[{CANCELLED 1}]"; got != want || len(d.Edges) != 2 {
		t.Errorf("%s with %d edges; want %s with 2", got, len(d.Edges), want)
	}
}

func TestDraw_ManyFunctions_CountsTheTasksWithoutABox(t *testing.T) {
	chain := []*runs.Node{node("0", "f0", runs.Succeeded)}
	for i := 1; i < 100; i++ {
		chain = append(chain, node(fmt.Sprint(i), fmt.Sprint("f", i), runs.Succeeded, chain[i-1]))
	}
	if d := Draw(chain, ""); len(d.Boxes) != maxBoxes || d.Omitted != 100-maxBoxes {
		t.Errorf("%d boxes, and %d tasks without one", len(d.Boxes), d.Omitted)
	}
}
