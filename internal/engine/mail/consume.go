package mail

import (
	"context"
	"errors"
	"time"

	"reparto/internal/wire/loop"
)

// consumeGrace is how long a stop waits for the deletion of a consumed message, and again for its answer.
const consumeGrace = time.Second

// delivery is the message that a handler has got. Only the handler's goroutine uses it.
type delivery struct {
	id uint64
	// consumed means that the message may be deleted, so that no other balancer can answer it.
	consumed bool
}

type deliveryKey struct{}

// Consume deletes the message whose handler has got ctx, so that no balancer handles it again. A handler calls it before
// it gives an answer that a second handling could make untrue. Other messages are deleted after their answers.
//
// If ctx has ended, the message stays for the next holder of its journal. If ctx ends later, the answer is still sent.
func (b *Box) Consume(ctx context.Context) error {
	d, handling := ctx.Value(deliveryKey{}).(*delivery)
	if !handling {
		return errors.New("no message is being handled")
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	d.consumed = true
	ctx, cancel := loop.Outlast(ctx, consumeGrace)
	defer cancel()
	return b.store.Done(ctx, []uint64{d.id})
}

// consumed reports whether the handler that has got ctx has consumed its message.
func consumed(ctx context.Context) bool {
	d, handling := ctx.Value(deliveryKey{}).(*delivery)
	return handling && d.consumed
}
