package typed

import (
	"context"
	"iter"

	"reparto/client"
	"reparto/internal/wire/jsonstring"
	"reparto/internal/wire/optional"
)

// Stream is a client.Stream whose result is an Out. Its pieces are the bytes that the handler gave to worker.Emit.
type Stream[Out any] struct {
	call   *client.Stream // nil if err is set
	err    error          // why the task can't be submitted
	decode func(client.Outcome, error) (Out, error)
}

// Stream returns a call that streams what its handler emits, as client.Client.Stream does.
func (f Function[In, Out]) Stream(ctx context.Context, c *client.Client, in In, options ...client.Task) *Stream[Out] {
	t := optional.Merge(options)
	payload, err := f.encode(in, t.Function, t.Payload)
	if err != nil {
		return &Stream[Out]{err: err}
	}
	t.Function, t.Payload, t.Metadata = f.name, payload, jsonstring.Marked(t.Metadata, payload)
	f.defaults.fill(&t.MaxAttempts, &t.Priority, &t.AttemptTimeout)
	return &Stream[Out]{call: c.Stream(ctx, t), decode: f.Result}
}

// Pieces submits the task and yields its pieces, as client.Stream.Pieces does.
func (s *Stream[Out]) Pieces() iter.Seq2[[]byte, error] {
	if s.err != nil {
		return func(yield func([]byte, error) bool) { yield(nil, s.err) }
	}
	return s.call.Pieces()
}

// Result decodes what client.Stream.Result returns.
func (s *Stream[Out]) Result() (out Out, err error) {
	if s.err != nil {
		return out, s.err
	}
	return s.decode(s.call.Result())
}
