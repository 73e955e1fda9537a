package dispatch

import (
	"context"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/engine/output"
)

// PieceWaiter is the Waiter of a task that streams; see task.Streaming.
type PieceWaiter interface {
	// Pipe returns the pipe for the task's output, or nil if it does not stream. It must neither block nor call the Dispatcher.
	Pipe() *output.Pipe
	// IsCutOff reports whether the balancer ends the call, although its caller has not left.
	IsCutOff() bool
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

// A Brake slows a worker whose pieces don't fit the memory. Call it before you read the worker's next message. It
// blocks until there is room or ctx ends, and that time does not count as silence of the worker.
type Brake func(ctx context.Context)

func (s *session) brakeFor(full *output.Pipes) Brake {
	return func(ctx context.Context) {
		s.isBraked.Store(true)
		full.AwaitRoom(ctx)
		s.Heard()
		s.isBraked.Store(false)
	}
}

// passToCaller passes output on if it is of a task that streams, and reports that. It sets brake if the worker must
// wait. The caller holds d.mu.
func (s *session) passToCaller(o Output, brake *Brake) bool {
	hasPiece := slices.ContainsFunc(o.Items, func(it output.Item) bool { return it.Kind == output.Data })
	pipe := s.pipeOf(o.Token, hasPiece)
	if pipe == nil {
		return false
	}
	if full := pipe.Add(&s.sendQueue, o.Token, o.Items); full != nil {
		*brake = s.brakeFor(full)
	}
	return true
}

// abandonReason returns why the tasks of a waiter that withdraws are cancelled.
func abandonReason(w Waiter) string {
	streamed, mayStream := w.(PieceWaiter)
	if mayStream && streamed.IsCutOff() {
		return task.ReasonCancelled
	}
	return task.CancelClientGone
}

// endForCaller is like passToCaller, for the number of items that a result names.
func (s *session) endForCaller(r *Result) bool {
	pipe := s.pipeOf(r.Token, false)
	if pipe != nil {
		pipe.End(r.Token, r.OutputItems)
	}
	return pipe != nil
}
