// Package listing chooses the indexes that answer a query. The file store and PostgreSQL have the
// same ones:
//
//	tasks                             by ID   by enqueue   by finish
//	unfinished                          x         x
//	finished                            x         x            x
//	failed, cancelled or expired        x         x            x
//	finished, of a function                       x
//	finished, of a key                            x
//
// A store reads the ordered ranges of each Source, and checks the other conditions task by task.
// If a condition has an index in another order, and few tasks meet it, the store sorts these instead.
package listing

import "reparto/internal/core/task"

// MaxNarrow is the number of tasks up to which a store sorts a range.
const MaxNarrow = 10_000

// Range is a part of an index. At most one of State, Function and Key is set, and only with Finished.
type Range struct {
	Finished      bool
	State         task.State
	Function, Key string
	Order         task.ListOrder
	// From is the first position, and Before the one after the last; empty: no limit.
	From, Before string
}

// Source says how to find the unfinished tasks of a query, or the finished ones.
type Source struct {
	// Ordered are ranges in the order of the query. Together they contain each task once.
	Ordered []Range
	// Narrow are ranges in other orders, each of which contains all the tasks. The first one with at
	// most MaxNarrow entries replaces Ordered. They are not limited by Query.Before.
	Narrow []Range
}

// Plan returns the sources of a query. If the store is not indexed yet, Plan uses only the order
// by ID of all unfinished and all finished tasks, and returns task.ErrUnindexed for another order.
func Plan(q *task.Query, indexed bool) ([]Source, error) {
	if !indexed && q.Order != task.ByID {
		return nil, task.ErrUnindexed
	}
	var sources []Source
	for _, part := range [...]task.States{task.UnfinishedStates, task.FinishedStates} {
		all := Range{Finished: part == task.FinishedStates}
		switch {
		case q.States()&part == 0:
		case indexed:
			sources = append(sources, indexedSource(q, all))
		default:
			sources = append(sources, Source{Ordered: []Range{all.page(q)}})
		}
	}
	return sources, nil
}

func indexedSource(q *task.Query, all Range) (s Source) {
	groups := all.groups(q)
	switch {
	case all.Finished && !q.States().Has(task.Succeeded):
		for state := task.Failed; state <= task.Expired; state++ {
			if q.States().Has(state) {
				s.Ordered = append(s.Ordered, Range{Finished: true, State: state}.page(q))
			}
		}
	case len(groups) > 0 && q.Order == task.ByEnqueued:
		s.Ordered, groups = []Range{groups[0].page(q)}, groups[1:]
	default:
		s.Ordered = []Range{all.page(q)}
	}
	timed := !q.EnqueuedFrom.IsZero() || !q.EnqueuedBefore.IsZero()
	if len(groups) == 0 && timed && q.Order != task.ByEnqueued {
		groups = []Range{all}
	}
	for _, g := range groups {
		s.Narrow = append(s.Narrow, g.within(q, task.ByEnqueued))
	}
	if q.Prefix != "" && q.Order != task.ByID {
		s.Narrow = append(s.Narrow, all.within(q, task.ByID))
	}
	return s
}

// groups returns the indexes of the query's key and function.
func (r Range) groups(q *task.Query) (groups []Range) {
	if r.Finished && q.Key != "" {
		groups = append(groups, Range{Finished: true, Key: q.Key})
	}
	if r.Finished && q.Function != "" {
		groups = append(groups, Range{Finished: true, Function: q.Function})
	}
	return groups
}

// within returns the range in an order, limited by the conditions of the query that concern this order.
func (r Range) within(q *task.Query, order task.ListOrder) Range {
	r.Order = order
	if order == task.ByID && q.Prefix != "" {
		last := len(q.Prefix) - 1
		r.From, r.Before = q.Prefix, q.Prefix[:last]+string(q.Prefix[last]+1) // IDs are ASCII
	}
	if order == task.ByEnqueued && !q.EnqueuedFrom.IsZero() {
		r.From = task.TimePosition(task.ListTime(q.EnqueuedFrom), "")
	}
	if order == task.ByEnqueued && !q.EnqueuedBefore.IsZero() {
		r.Before = task.TimePosition(task.ListTime(q.EnqueuedBefore), "")
	}
	return r
}

// page returns the range in the order of the query, without the earlier pages.
func (r Range) page(q *task.Query) Range {
	r = r.within(q, q.Order)
	if q.Before != "" && (r.Before == "" || q.Before < r.Before) {
		r.Before = q.Before
	}
	return r
}
