package dispatch

import (
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/engine/output"
)

// PieceWaiter is the Waiter of a task that streams; see task.Streaming.
type PieceWaiter interface {
	// Pipe returns the pipe for the task's output. It must neither block nor call the Dispatcher.
	Pipe() *output.Pipe
}

// errStoredCall refuses a call that streams, since the pieces of a stored task go to the store.
var errStoredCall = &task.InvalidError{
	Field: "function",
	Problem: "has its calls stored, so they can't stream: it has an order, a debounce, keep-first, limits for a whole " +
		"cluster, or keep-latest with a backlog on disk; enqueue the task, and follow its output",
}

// pipeOf returns the pipe of a task that streams, if the token is that of its running attempt, or else nil. The
// caller holds d.mu.
func (s *session) pipeOf(token uint64, hasPiece bool) *output.Pipe {
	w, streams := s.d.state.StreamingCaller(s.core, token, hasPiece).Receiver.(PieceWaiter)
	if !streams {
		return nil
	}
	return w.Pipe()
}

// passToCaller passes output on if it is of a task that streams, and reports that. The caller holds d.mu.
func (s *session) passToCaller(o Output) bool {
	hasPiece := slices.ContainsFunc(o.Items, func(it output.Item) bool { return it.Kind == output.Data })
	pipe := s.pipeOf(o.Token, hasPiece)
	if pipe != nil {
		pipe.Add(&s.sendQueue, o.Token, o.Items)
	}
	return pipe != nil
}

// endForCaller is like passToCaller, for the number of items that a result names.
func (s *session) endForCaller(r *Result) bool {
	pipe := s.pipeOf(r.Token, false)
	if pipe != nil {
		pipe.End(r.Token, r.OutputItems)
	}
	return pipe != nil
}
