package steps

import (
	"context"
	"reflect"
	"runtime"
	"sync/atomic"
)

// scope is one call of a step's function, whose context carries it.
type scope struct {
	depth int // 1 for a step that is inside no other
	// unwound means that the function got ErrSuspended, so its value must not be saved.
	unwound atomic.Bool
}

type scopeKey struct{}

// scopeOf returns the innermost scope of a context and its depth, or nil and 0.
func scopeOf(ctx context.Context) (*scope, int) {
	if s, ok := ctx.Value(scopeKey{}).(*scope); ok {
		return s, s.depth
	}
	return nil, 0
}

func (s *scope) run(ctx context.Context, f func(context.Context) ([]byte, error)) ([]byte, error) {
	return f(context.WithValue(ctx, scopeKey{}, s))
}

// scopesOnStack counts the steps' functions that the calling goroutine is in. Only the stack tells
// a wait inside a step that uses the handler's context from a wait in a goroutine beside the step.
func scopesOnStack() (n int) {
	run := runtime.FuncForPC(reflect.ValueOf((*scope).run).Pointer()).Name()
	var callers []uintptr
	for size := 64; len(callers) == cap(callers); size *= 2 {
		callers = make([]uintptr, size)
		callers = callers[:runtime.Callers(0, callers)]
	}
	for frames := runtime.CallersFrames(callers); ; {
		frame, more := frames.Next()
		if frame.Function == run {
			n++
		}
		if !more {
			return n
		}
	}
}
