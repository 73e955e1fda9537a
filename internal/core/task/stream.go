package task

import (
	"strings"

	"reparto/gen/reason"
)

// Streaming says whether the caller of a submitted task takes what its handler emits.
type Streaming uint8

const (
	// NoStream is for a task whose caller takes only the outcome, and for all durable and foreign tasks.
	NoStream Streaming = iota
	// StreamAwaited means that no piece has come yet, so that any attempt may still give the answer.
	StreamAwaited
	// StreamBegun means that the caller has a piece of the running attempt, which is therefore the last.
	StreamBegun
)

// ReasonNotBegun is the failure by which a worker promises that its attempt had no effect. It returns a task with
// StreamAwaited, or a submitted one that IsForServer, to its place in the queue, even if that is AtMostOnce. From any
// other task it is a reason of the handler's own.
const ReasonNotBegun = string(reason.NotBegun)

// IsForServer reports whether the function stands for a gRPC or HTTP server behind a worker.
func (t *Task) IsForServer() bool { return strings.HasPrefix(t.Function, "/") }

// RunAtMostOnce allows no attempt after one that may have begun.
func (t *Task) RunAtMostOnce() { t.AtMostOnce, t.MaxAttempts = true, 1 }
