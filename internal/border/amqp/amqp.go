// Package amqp runs the messages of RabbitMQ queues as durable tasks of a balancer, and
// publishes the outcomes that their senders ask for.
//
//	amqp.Run(ctx, client.New(conn), amqp.Options{
//		URL: "amqp://localhost", Functions: map[string]string{"orders": "sum"}, Prefetch: 1000,
//		Log: slog.Default(),
//	})
//
// A message is acknowledged once nothing is left to do for it: when the balancer has
// stored its task or, if the message has a reply_to, when RabbitMQ has confirmed the reply.
// With Options.RejectFailed, it waits for the outcome in any case. So this package stores
// nothing. After any failure RabbitMQ delivers the message again, and the
// balancer recognizes the task by the message's ID.
package amqp

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"

	"reparto/client"
	"reparto/internal/wire/loop"
)

// Options configure Run. All fields except RejectFailed are required.
type Options struct {
	// URL is the address of RabbitMQ, with user, password and virtual host.
	URL string
	// Functions maps each queue's name to the function that runs its messages.
	Functions map[string]string
	// Prefetch limits the messages of a queue that are not acknowledged yet.
	Prefetch int
	// RejectFailed keeps each message until its task has ended, and rejects it unless the task
	// has succeeded. A new message for such a task runs the task again.
	RejectFailed bool
	// Log receives a line when messages can't be passed on, and why.
	Log *slog.Logger
}

// Run consumes the queues until ctx ends. While RabbitMQ or a queue can't be used, it
// tries again. Each queue has connections of its own, so one does not affect another.
func Run(ctx context.Context, c *client.Client, o Options) {
	var running sync.WaitGroup
	defer running.Wait()
	for name, function := range o.Functions {
		q := &queue{client: c, o: o, name: name, function: function, log: o.Log.With("queue", name)}
		running.Go(func() { q.run(ctx) })
	}
}

// queue consumes one RabbitMQ queue and turns its messages into tasks.
type queue struct {
	client         *client.Client
	o              Options
	name, function string
	log            *slog.Logger

	// The following fields outlast a session. Only the goroutine of run uses them.

	// stranded is a message that the balancer had not accepted when its session ended.
	stranded *order
	// singlesLeft is how many messages must still be taken singly.
	singlesLeft int
	// warned means that the log says that the balancer accepts no tasks.
	warned bool
}

// run consumes the queue, and reconnects after each error, until ctx ends.
func (q *queue) run(ctx context.Context) {
	pauses := newPauses()
	known := "" // the last reason for trying again
	for {
		began := time.Now()
		err := q.consume(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > connectTimeout { // the session was established
			pauses.Reset()
			known = ""
		}
		if text := err.Error(); text != known {
			known = text
			q.log.Warn("the queue can't be read; trying again", "error", err)
		}
		loop.Sleep(ctx, pauses.NextBackOff())
	}
}

const (
	// connectTimeout is how long RabbitMQ may take to answer a request. RabbitMQ 3.10 never
	// answers while a quorum queue has no leader.
	connectTimeout = 15 * time.Second
	// shutdownGrace is how long work under way may take when Run must end.
	shutdownGrace = 5 * time.Second
	// shortestPause is the first pause between tries.
	shortestPause = 200 * time.Millisecond
)

// newPauses returns the pauses between tries: from 0.2 s to 5 s.
func newPauses() *backoff.ExponentialBackOff {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval, b.MaxInterval = shortestPause, 5*time.Second
	return b
}
