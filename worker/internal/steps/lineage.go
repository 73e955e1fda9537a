package steps

import (
	"context"
	"runtime/pprof"
	"unsafe"
)

// A goroutine that the function of a step has started may make its calls with the handler's context. If such a wait
// counted as one beside the step, it would wait for the step and the step for it. Neither the context nor the stack
// tells the two apart. All that a goroutine inherits is its set of profiler labels, so each function of a step runs
// with a copy of that set, whose address identifies the step. The labels themselves don't change.
//
// The package pprof can't read a goroutine's set. The runtime keeps these two functions for packages that need to:
// https://go.dev/issue/67401.

//go:linkname goroutineLabels runtime/pprof.runtime_getProfLabel
func goroutineLabels() unsafe.Pointer

//go:linkname setGoroutineLabels runtime/pprof.runtime_setProfLabel
func setGoroutineLabels(unsafe.Pointer)

// lineages has the steps whose functions run, by the labels of their goroutines. The run's mutex guards it.
type lineages map[unsafe.Pointer]*call

// beginLineage makes the calling goroutine, and all that it starts, belong to a step until end is called.
func (r *Run) beginLineage(ctx context.Context, c *call) (end func()) {
	before := goroutineLabels()
	pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels()))
	labels := goroutineLabels()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lineages[labels] = c
	return func() {
		setGoroutineLabels(before)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.lineages, labels)
	}
}

// around returns the innermost step around the calling goroutine, or nil. outer is that of its context.
func (known lineages) around(outer *call) *call {
	starter := known[goroutineLabels()]
	if starter == nil || outer != nil && outer.made > starter.made {
		return outer
	}
	return starter
}

// stepAround returns the innermost step around the calling goroutine, which has this context, or nil.
func (r *Run) stepAround(ctx context.Context) *call {
	outer, _ := ctx.Value(callKey{}).(*call)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lineages.around(outer)
}
