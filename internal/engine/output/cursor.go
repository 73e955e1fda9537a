package output

import (
	"context"

	"reparto/internal/core/task"
)

// Cursor has the methods of Reader, so that any backend of the API can supply output.
type Cursor interface {
	Next(ctx context.Context) (_ Batch, ok bool, _ error)
	Ready() <-chan struct{}
	Saw(r *task.Record)
	Position() Position
	Buffered() int
	Rewind(to Position)
	Close()
}
