package task

import (
	"cmp"
	"errors"
	"strings"
)

// Edge is an entry of the index from dependencies to the tasks that name them.
type Edge struct {
	Dependency, Dependent string
	// Index is the place of the dependency among those of the dependent; see DependencyNote.
	Index int
}

// Of reports whether the edge belongs to the task that is stored under the ID of its dependent. A
// store may keep the edges of a deleted task for some time.
func (e Edge) Of(r *Record) bool { return r.After() != nil && e.Index < r.After().Count }

// Compare orders edges by their dependencies, and then by their dependents.
func (e Edge) Compare(o Edge) int {
	return cmp.Or(strings.Compare(e.Dependency, o.Dependency), strings.Compare(e.Dependent, o.Dependent))
}

// EdgeQuery selects the first Limit edges of some dependencies that follow After.
type EdgeQuery struct {
	Dependencies []string // ascending, without duplicates
	After        Edge
	Limit        int
}

// ErrNoEdges means that a store can't find dependents until its index is complete.
var ErrNoEdges = errors.New("the store has no index of dependents yet")

// Edge returns the edge that a note of a task stands for; false if it is not that of a dependency.
func (n Note) Edge(taskID string) (_ Edge, ok bool) {
	var in Input
	digits, ok := strings.CutPrefix(n.Name, "a")
	if !ok || !in.decode(n.Body) {
		return Edge{}, false
	}
	e := Edge{Dependency: in.TaskID, Dependent: taskID}
	for _, digit := range digits {
		e.Index = 10*e.Index + int(digit-'0')
	}
	return e, true
}
