package client

import (
	"context"
	"io"

	"reparto/internal/wire/dial"
)

// FromContext returns a Client for the handler of a worker, given the handler's context or one
// that is derived from it. It returns nil for any other context.
//
// The Client uses the worker's connection and credentials, so the worker's principal needs the
// right to submit, and owns the tasks. All handlers of a worker.Run share it, and only Run closes it.
//
// A handler must not wait for the tasks that it enqueues: once such handlers fill the slots, those
// tasks never run. To wait without a slot, start them with worker.Start instead.
func FromContext(ctx context.Context) *Client {
	shared := dial.SharedIn(ctx)
	if shared == nil {
		return nil
	}
	l, _ := shared.Client(func() io.Closer {
		c := New(shared.Conn, WithTracerProvider(shared.Tracers))
		c.lent, c.warnings.To = true, shared.Log
		return lender{c}
	}).(lender)
	return l.client
}

// lender closes a Client that handlers can't close.
type lender struct{ client *Client }

func (l lender) Close() error { return l.client.closeOnce() }
