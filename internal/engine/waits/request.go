package waits

import (
	"errors"
	"fmt"

	"reparto/internal/core/task"
)

// DependencyError refuses a task because of one of its dependencies.
type DependencyError struct {
	TaskID string // of the dependency
	// Refusal is why the dependency was refused in the same request; nil if it does not exist. It
	// is not wrapped, since it does not apply to the dependent.
	Refusal error
}

func (e *DependencyError) Error() string {
	if e.Refusal != nil {
		return fmt.Sprintf("its dependency %s was refused: %v", e.TaskID, e.Refusal)
	}
	return fmt.Sprintf("its dependency %s does not exist: enqueue that first, with the same owner, or earlier in the same request; a finished task exists until its retention has passed", e.TaskID)
}

// Refused returns the error for a task whose dependency was refused with err. If that was because
// of a dependency too, it names the first one, so that the errors of a chain stay short.
func Refused(dependency string, err error) *DependencyError {
	if first, is := errors.AsType[*DependencyError](err); is {
		return first
	}
	return &DependencyError{dependency, err}
}

// Edges are the dependencies of one task of a request.
type Edges struct {
	Earlier []int    // the indices of those that precede it in the request
	Outside []string // the IDs of the others
}

// Graph returns the dependencies of the n tasks of a request, or nil if none has any.
func Graph(n int, at func(int) *task.Task) []Edges {
	first := 0
	for first < n && at(first).After() == nil {
		first++
	}
	if first == n {
		return nil
	}
	type name struct{ owner, id string }
	graph, places := make([]Edges, n), make(map[name]int, n)
	for i := range n {
		t, e := at(i), &graph[i]
		if a := t.After(); a != nil {
			for _, id := range a.IDs {
				if place, earlier := places[name{t.Owner, id}]; earlier {
					e.Earlier = append(e.Earlier, place)
				} else {
					e.Outside = append(e.Outside, id)
				}
			}
		}
		if _, repeated := places[name{t.Owner, t.ID}]; !repeated {
			places[name{t.Owner, t.ID}] = i
		}
	}
	return graph
}
