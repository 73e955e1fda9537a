package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/portion"
)

// writeMerge carries out a plan, and returns how many tasks have moved, also with an error.
//
// A plan that times out would do so again at each stop. So it is then written in parts, until ctx ends. They begin at
// the least size and grow while they are quick, since a stop has no time for a series of timeouts.
func writeMerge(ctx context.Context, s Store, plan task.Merge) (moved int, _ error) {
	for size := MaxMovedTasks; len(plan.From) > 0; {
		part, rest := divideMerge(plan, size)
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, mergeStepLimit)
		n, err := s.MergeJournals(limited, part)
		isLate := portion.TimedOut(err) || limited.Err() != nil
		cancel()
		switch {
		case err == nil:
			moved, plan = moved+n, rest
			if time.Since(began) < mergeStepLimit/4 {
				size *= 2
			}
		case isLate && ctx.Err() == nil && size > portion.LeastRows:
			size = portion.LeastRows
		default:
			return moved, err
		}
	}
	return moved, nil
}

// divideMerge returns a part of a plan with at most size tasks, and the rest. The smallest journals come first, so
// that as many as possible are emptied.
func divideMerge(plan task.Merge, size int) (part, rest task.Merge) {
	part = task.Merge{Into: plan.Into, From: map[uint32][]string{}}
	rest = task.Merge{Into: plan.Into, From: map[uint32][]string{}}
	bySize := func(a, b uint32) int { return cmp.Or(len(plan.From[a])-len(plan.From[b]), cmp.Compare(a, b)) }
	for _, journal := range slices.SortedFunc(maps.Keys(plan.From), bySize) {
		tasks := plan.From[journal]
		switch {
		case len(tasks) <= size:
			part.From[journal] = tasks
			size -= len(tasks)
		case size > 0:
			part.From[journal], rest.From[journal], part.Partial = tasks[:size], tasks[size:], journal
			size = 0
		default:
			rest.From[journal] = tasks
		}
	}
	return part, rest
}
