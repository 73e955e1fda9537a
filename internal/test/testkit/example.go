package testkit

import (
	"fmt"
	"slices"
)

// Example stands for a *testing.T in a runnable example. An error panics.
type Example struct{ cleanups []func() }

// Helper does nothing.
func (*Example) Helper() {}

// Cleanup registers a function for End.
func (e *Example) Cleanup(f func()) { e.cleanups = append(e.cleanups, f) }

// Errorf panics.
func (e *Example) Errorf(format string, args ...any) { e.Fatalf(format, args...) }

// Fatalf panics.
func (*Example) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// End calls the functions of Cleanup, the last first.
func (e *Example) End() {
	for _, f := range slices.Backward(e.cleanups) {
		f()
	}
}
