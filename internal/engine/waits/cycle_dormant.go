package waits

import (
	"context"
	"slices"

	"reparto/internal/core/task"
)

// A dormant parent can't search for cycles. But in a cycle, its child waits behind the first task of a line, or for
// dependencies, so some task of the cycle is pinned in memory. One search begins at all these pinned tasks, and alerts
// the dormant parents that it finds in a cycle. Each alerted parent then breaks the cycle like any other parent.

// waitGraph maps the ID of each waiting task to the IDs of the tasks that it waits for.
type waitGraph map[string][]string

func (t *Tracker) alertParentsInCycles(ctx context.Context) {
	graph, dormant := t.readGraph(ctx, t.holder.CycleStarts())
	if len(dormant) == 0 {
		return
	}
	// The first call of stuck keeps the tasks that lead to a cycle. The second keeps those of them that a cycle also
	// leads to.
	inCycles := graph.stuck().reversed().stuck()
	t.holder.Alert(slices.DeleteFunc(dormant, func(id string) bool { return inCycles[id] == nil }))
}

// readGraph returns all waits that can be reached from some tasks, and the dormant tasks among those that wait. It
// leaves out what it can't read: the sweep logs such errors, and the next search reads again.
func (t *Tracker) readGraph(ctx context.Context, starts []string) (_ waitGraph, dormant []string) {
	graph, lines := waitGraph{}, firstOfLines{}
	for next := starts; len(next) > 0 && ctx.Err() == nil; {
		rest := max(len(next)-readStep, 0) // the latest first, so that next stays short
		part := slices.Compact(slices.Sorted(slices.Values(next[rest:])))
		part = slices.DeleteFunc(part, func(id string) bool { return graph[id] != nil })
		next = next[:rest]
		seen, _ := t.holder.Look(ctx, part)
		for i, s := range seen {
			awaited, err := t.awaitedBehind(ctx, part[i], s, lines.ahead(ctx, t.holder, part[i], s.Stored))
			if err != nil || len(awaited) == 0 {
				continue
			}
			graph[part[i]] = awaited
			next = append(next, awaited...)
			if s.isDormantParent() {
				dormant = append(dormant, part[i])
			}
		}
	}
	return graph, dormant
}

// firstOfLines caches the first task of each line during one search. Asking the Holder about each cold task would read
// all of them into memory.
type firstOfLines map[line]string

type line struct{ function, owner, key string }

// ahead returns the first task in the line of another, like Holder.Ahead, from the cache if possible. The answer is
// wrong for a task that is older than its line, which at worst causes a needless alert.
func (f firstOfLines) ahead(ctx context.Context, h Holder, id string, stored *task.Record) string {
	if stored == nil || stored.State != task.Scheduled {
		return h.Ahead(ctx, id, stored)
	}
	l := line{stored.Function, stored.Owner, stored.Key}
	if f[l] == "" {
		f[l] = h.Ahead(ctx, id, stored)
	}
	if f[l] == id {
		return ""
	}
	return f[l]
}

func (s *Sighting) isDormantParent() bool {
	run := s.Run
	if s.Stored != nil {
		run = s.Stored.Run()
	}
	return run.Dormant && run.Awaited > 0
}

func (g waitGraph) reversed() waitGraph {
	waiters := waitGraph{}
	for id, awaited := range g {
		for _, other := range awaited {
			waiters[other] = append(waiters[other], id)
		}
	}
	return waiters
}

// stuck removes the tasks whose waits can all end, and returns g.
func (g waitGraph) stuck() waitGraph {
	waiters, ended := g.reversed(), map[string]int{}
	var free []string
	for id := range waiters {
		if g[id] == nil {
			free = append(free, id)
		}
	}
	for ; len(free) > 0; free = free[1:] {
		for _, id := range waiters[free[0]] {
			ended[id]++
			if ended[id] == len(g[id]) {
				delete(g, id)
				free = append(free, id)
			}
		}
	}
	return g
}

// ParentInCycle reports whether a parent that watches its children waits for itself. BreakCycles will then end that
// wait. It blocks while it reads tasks.
func (t *Tracker) ParentInCycle(ctx context.Context, key uint64) bool {
	w, open := t.subscriptions(waiterKey{key, Child})
	if w == nil {
		return false
	}
	_, found := t.findCycle(ctx, w, open)
	return found
}
