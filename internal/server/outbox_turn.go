package server

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/mail"
	"reparto/internal/wire/loop"
)

// turnPause is the time between two questions of a balancer without workers to the others.
const turnPause = time.Second

var askRelay = mail.NewTopic[*linkpb.AskRelay, *linkpb.RelayState]("ask-relay")

// outboxTurn lets a balancer without workers leave the outbox's rows to one that has them. While a platform replaces a
// lone balancer, the workers stay with the old one, and a row that the new one took would wait for the whole overlap.
//
// The rows are left only to a balancer that has just answered that it relays and has workers. So this balancer relays
// beside one that has no relay, is stopping, hangs or has died.
type outboxTurn struct {
	log        *slog.Logger
	others     mail.Carrier
	hasWorkers func() bool

	// left says that the rows are left to another balancer, or that the first answers are still awaited.
	left atomic.Bool
}

func newOutboxTurn(log *slog.Logger, others mail.Carrier, hasWorkers func() bool) *outboxTurn {
	t := &outboxTurn{log: log, others: others, hasWorkers: hasWorkers}
	t.left.Store(true)
	return t
}

// yields implements outbox.Options.Yields. The first worker that arrives here ends that at once.
func (t *outboxTurn) yields() bool { return t.left.Load() && !t.hasWorkers() }

// run keeps the result of yields up to date, until ctx ends. It asks nothing before knowsOthers is closed, since the
// lack of an answer would make this balancer take the rows.
func (t *outboxTurn) run(ctx context.Context, knowsOthers <-chan struct{}) {
	select {
	case <-knowsOthers:
	case <-ctx.Done():
	}
	for wasLeft := false; ctx.Err() == nil; loop.Sleep(ctx, turnPause) {
		other, left := t.findOther(ctx)
		if ctx.Err() != nil {
			return
		}
		t.left.Store(left)
		switch {
		case left && !wasLeft:
			t.log.Info("this balancer has no worker, so it leaves the outbox to one that has", "balancer", other)
		case wasLeft && !left:
			t.log.Info("this balancer relays the outbox from now on")
		}
		wasLeft = left
	}
}

// findOther returns the balancer to which the rows are left, if there is one.
func (t *outboxTurn) findOther(ctx context.Context) (name string, found bool) {
	if t.hasWorkers() {
		return "", false
	}
	for _, reply := range askRelay.AskOthers(ctx, t.others, &linkpb.AskRelay{}) {
		if reply.Answer.GetRelays() && reply.Answer.GetHasWorkers() {
			return reply.Balancer, true
		}
	}
	return "", false
}
