package steps

import "runtime"

// Handle calls a handler, and marks the stack of its goroutine.
//
//go:noinline
func Handle(handler func()) { handler() }

// inStep calls the function of a step, and marks the stack.
//
//go:noinline
func inStep(function func()) { function() }

var handleMark, inStepMark = markOf(Handle), markOf(inStep)

// markOf returns the address that a marker leaves on the stack.
func markOf(marker func(func())) uintptr {
	var caller [1]uintptr
	marker(func() { runtime.Callers(2, caller[:]) })
	return caller[0]
}

// origin is the goroutine from which a call comes. A context can't tell that, since goroutines share it.
type origin struct {
	// root is the function with which the goroutine has begun, or handleMark.
	root uintptr
	// steps is how many functions of steps the goroutine is in.
	steps int
}

// own reports whether the call comes from the handler's goroutine.
func (o origin) own() bool { return o.root == handleMark }

func originOfCaller() (o origin) {
	var usual [32]uintptr
	callers := usual[:runtime.Callers(1, usual[:])]
	for len(callers) == cap(callers) {
		callers = make([]uintptr, 4*len(callers))
		callers = callers[:runtime.Callers(1, callers)]
	}
	for _, pc := range callers {
		switch pc {
		case inStepMark:
			o.steps++
		case handleMark:
			o.root = handleMark
			return o
		}
	}
	if first := runtime.FuncForPC(callers[len(callers)-2] - 1); first != nil { // the last is the runtime's own
		o.root = first.Entry()
	}
	return o
}
