package mail

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// consumeGrace is how long a stop waits for the handler of a consumed message, and for its answer.
const consumeGrace = 2 * time.Second

// delivery is the message that a handler has got. Only the handler's goroutine uses it.
type delivery struct {
	id uint64
	// late and cancel are set once the message may be deleted, so that no other balancer can answer it.
	late   context.Context
	cancel context.CancelFunc
}

type deliveryKey struct{}

// deliver calls a handler, which may consume the message.
func deliver(ctx context.Context, m *task.Message, handle func(context.Context, *task.Message) error) error {
	d := &delivery{id: m.ID}
	err := handle(context.WithValue(ctx, deliveryKey{}, d), m)
	if d.cancel != nil {
		d.cancel()
	}
	return err
}

// Consume deletes the message whose handler has got ctx, so that no balancer handles it again. A handler calls it at most
// once: before an effect that a second handling could repeat, or an answer that it could make untrue. Other messages are
// deleted after their answers.
//
// If ctx has ended, the message stays for the next holder of its journal. If ctx ends later, the returned context lets the
// handler finish, and the answer is still sent.
func (b *Box) Consume(ctx context.Context) (context.Context, error) {
	d, handling := ctx.Value(deliveryKey{}).(*delivery)
	if !handling {
		return nil, errors.New("no message is being handled")
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	d.late, d.cancel = loop.Outlast(ctx, consumeGrace)
	return d.late, b.store.Done(d.late, []uint64{d.id})
}

// forAnswer returns the context for the answer of the handler that has got ctx.
func forAnswer(ctx context.Context) context.Context {
	if d, handling := ctx.Value(deliveryKey{}).(*delivery); handling && d.late != nil {
		return d.late
	}
	return ctx
}
