package task

import (
	"strings"

	"reparto/internal/text/clip"
)

// Limits of stacks, in bytes. With MaxStackBytes, a task with the largest result and the longest
// messages still fits into 4 MiB.
const (
	MaxFailureStack = 8 << 10  // of one attempt
	MaxStackBytes   = 64 << 10 // of all attempts of a task
)

// stackGap stands for the middle of a stack that was too long.
const stackGap = "\n[...]\n"

// BoundStack returns a worker's stack as valid UTF-8 of at most MaxFailureStack bytes. It cuts the
// middle: some languages name the line that failed first, and others last. A stack that was cut
// does not keep s in memory.
func BoundStack(s string) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= MaxFailureStack {
		return s
	}
	const half = (MaxFailureStack - len(stackGap)) / 2
	return clip.Head(s, half) + stackGap + clip.Tail(s, half)
}

// Stack returns the stack of a failed attempt; empty if it has none.
func (a *Attempt) Stack() string {
	if a.Failure == nil {
		return ""
	}
	return a.Failure.Stack
}

// TrimStacks removes the oldest stacks until the others have at most MaxStackBytes. It modifies
// the slice, but no Failure. It returns the lowest number of an attempt that it changed, or 0.
func TrimStacks(attempts []Attempt) (from int) {
	size := 0
	for i := len(attempts) - 1; i >= 0; i-- {
		a := &attempts[i]
		if size += len(a.Stack()); size > MaxStackBytes && a.Stack() != "" {
			a.Failure = new(*a.Failure)
			a.Failure.Stack, from = "", a.Number
		}
	}
	return from
}
