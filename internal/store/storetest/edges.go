package storetest

import (
	"slices"

	"reparto/internal/core/task"
)

// Dependent returns the change that stores a new task with these dependencies.
func Dependent(id string, state task.State, after ...string) task.Change {
	c := New(Noted(id, state))
	c.Record.Durable.After, c.Notes = &task.After{IDs: after, Count: len(after), Open: len(after)}, task.OpenNotes(after)
	return c
}

// WantEdges checks the edges of some dependencies, read one at a time, as "dependency dependent".
func WantEdges(t T, s Store, dependencies []string, want ...string) {
	t.Helper()
	var got []string
	for q := (task.EdgeQuery{Dependencies: dependencies, Limit: 1}); ; {
		edges, err := s.Dependents(t.Context(), q)
		if err != nil || len(edges) > 1 {
			t.Fatalf("edges: %v, %v", edges, err)
		}
		if len(edges) == 0 {
			break
		}
		q.After = edges[0]
		if r, _ := s.Get(t.Context(), q.After.Dependent); r != nil && q.After.Of(r) {
			got = append(got, q.After.Dependency+" "+r.ID)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("edges: %q, want %q", got, want)
	}
}

// edgesLife: a dependency leads to its dependents in all their states, and not to later tasks of their IDs.
func edgesLife(t T, b Backend) {
	all, x := []string{"a", "a.b", "c"}, Dependent("x", task.Scheduled, "c", "a")
	Write(t, b, x, Dependent("y", task.Cancelled, "a", "a.b"))
	was := task.Scheduled
	for _, state := range []task.State{task.Cancelled, task.Scheduled, task.Succeeded} {
		r := Noted("x", state)
		r.Durable = x.Record.Durable
		Write(t, b, Later(r, was))
		WantEdges(t, b, all, "a x", "a y", "a.b y", "c x")
		was = state
	}
	Write(t, b, task.Change{Forget: "x"}, Dependent("z", task.Scheduled, "a"), task.Change{Forget: "z"})
	Write(t, b, Dependent("x", task.Scheduled, "a.b"), Dependent("z", task.Scheduled, "c"))
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	WantEdges(t, b, all, "a y", "a.b x", "a.b y", "c z")
}
