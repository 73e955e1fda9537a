package steps

import (
	"reflect"
	"runtime"
	"sync"
)

// Handle calls a handler, and marks the stack of its goroutine.
//
//go:noinline
func Handle(handler func()) { handler() }

// inStep calls the function of a step, and marks the stack.
//
//go:noinline
func inStep(function func()) { function() }

var handleEntry, inStepEntry = entryOf(Handle), entryOf(inStep)

func entryOf(marker func(func())) uintptr {
	return runtime.FuncForPC(reflect.ValueOf(marker).Pointer()).Entry()
}

// origin is where a call comes from. A context can't tell that, since goroutines share it.
type origin struct {
	// place is a digest of the stack: calls from one line of a loop have the same.
	place uint64
	// root is the function with which the goroutine has begun, or Handle.
	root uintptr
	// steps is how many functions of steps the goroutine is in.
	steps int
}

// own reports whether the call comes from the handler's goroutine.
func (o origin) own() bool { return o.root == handleEntry }

// origins has the origins that a run has seen, by place. Looking up the functions of a stack costs more than a replay.
type origins struct {
	mu      sync.Mutex
	byPlace map[uint64]origin
}

// ofCaller returns the origin of the calling goroutine.
func (known *origins) ofCaller() origin {
	var usual [64]uintptr
	callers := usual[:runtime.Callers(1, usual[:])]
	for len(callers) == cap(callers) {
		callers = make([]uintptr, 2*len(callers))
		callers = callers[:runtime.Callers(1, callers)]
	}
	var place uint64
	for _, pc := range callers {
		const prime = 1099511628211
		place = (place ^ uint64(pc)) * prime
	}
	known.mu.Lock()
	defer known.mu.Unlock()
	o, ok := known.byPlace[place]
	if !ok {
		o = describe(callers)
		o.place = place
		known.byPlace[place] = o
	}
	return o
}

func describe(callers []uintptr) (o origin) {
	for _, pc := range callers[:len(callers)-1] { // the last is the runtime's own
		f := runtime.FuncForPC(pc - 1)
		if f == nil || f.Entry() == o.root {
			continue
		}
		switch o.root = f.Entry(); o.root {
		case inStepEntry:
			o.steps++
		case handleEntry:
			return o
		}
	}
	return o
}
