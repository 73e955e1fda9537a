package lanes

import (
	"strings"

	"reparto/internal/core/task"
)

// groups are the sets of changes that are related, directly or through others. Changes are known by their indexes.
type groups struct {
	// earlier has for each change an earlier one of its group, or itself if it is the first.
	earlier []int
	// These have a change of each subject.
	families map[string]int // by task.Family
	keys     map[key]int
	batches  map[batch]int
}

// key is what an order or a limit for each key applies to.
type key struct{ function, owner, name string }

// batch is a kind of changes that one caller may have made together.
type batch int

const (
	cancellations batch = iota // by a bulk action
	chosenIDs                  // of new tasks, which the outbox sends again in their order
)

// relate returns the groups of the changes. known is false if a change may be related to any other.
func relate(changes []task.Change) (g *groups, known bool) {
	g = &groups{
		earlier: make([]int, len(changes)), families: make(map[string]int, len(changes)), keys: map[key]int{},
		batches: map[batch]int{},
	}
	for i := range changes {
		g.earlier[i] = i
		if !g.add(i, &changes[i]) {
			return nil, false
		}
	}
	return g, true
}

func (g *groups) add(i int, c *task.Change) (known bool) {
	switch {
	case c.Swap != nil, c.Was.Terminal(): // a tick, a home or a retry rests on tasks that it does not name
		return false
	case c.Record != nil:
		return g.addRecord(i, c)
	case c.NotesOf != "":
		g.joinFamily(i, c.NotesOf)
		return true
	case c.Setting != nil:
		return g.addMark(i, c.Setting)
	}
	return false // a deletion names neither the task's key nor its dependents
}

func (g *groups) addRecord(i int, c *task.Change) (known bool) {
	r := c.Record
	g.joinFamily(i, r.ID)
	if r.Key != "" || c.Limited {
		g.joinKey(i, key{r.Function, r.Owner, r.Key})
	}
	if c.TakesUnique() { // so that the first task with this unique hash gets it
		g.joinKey(i, key{name: r.UniqueHash()})
	}
	if next := c.Callback; next != nil { // its function may be limited
		g.joinKey(i, key{next.Function, next.Owner, next.Key})
	}
	if r.State == task.Cancelled {
		joinSubject(g, g.batches, cancellations, i)
	}
	if c.New && r.OwnID && !r.FreshID && !task.IsChildID(r.ID) {
		joinSubject(g, g.batches, chosenIDs, i)
	}
	after := r.After()
	if after == nil {
		return true
	}
	for _, id := range after.IDs {
		g.joinFamily(i, id)
	}
	return len(after.IDs) >= after.Count
}

func (g *groups) addMark(i int, s *task.Setting) (known bool) {
	switch s.Kind {
	case task.OrphanMark:
		id, _, _ := strings.Cut(s.Name, " ") // see task.OrphanPrefix
		g.joinFamily(i, id)
		return true
	case task.EndMark:
		end, ok := task.ParseEnd(s.Name)
		g.joinFamily(i, end.ParentID)
		return ok
	case task.StartMark:
		function, rest, _ := strings.Cut(s.Name, "\n") // see task.StartName
		name, owner, ok := strings.Cut(rest, "\n")
		g.joinKey(i, key{function, owner, name})
		return ok
	default:
		return false
	}
}

func (g *groups) joinFamily(i int, id string) { joinSubject(g, g.families, task.Family(id), i) }

func (g *groups) joinKey(i int, k key) { joinSubject(g, g.keys, k, i) }

func joinSubject[S comparable](g *groups, seen map[S]int, subject S, i int) {
	if other, found := seen[subject]; found {
		g.join(i, other)
	} else {
		seen[subject] = i
	}
}

func (g *groups) join(i, j int) {
	i, j = g.first(i), g.first(j)
	g.earlier[max(i, j)] = min(i, j)
}

// first returns the first change of a change's group.
func (g *groups) first(i int) int {
	for g.earlier[i] != i {
		g.earlier[i] = g.earlier[g.earlier[i]] // halves the way for later calls
		i = g.earlier[i]
	}
	return i
}
