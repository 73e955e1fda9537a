// Package amqp runs the messages of RabbitMQ queues as durable tasks of a balancer, and
// publishes the outcomes that their senders ask for.
//
//	err := amqp.Run(ctx, client.New(conn), amqp.Options{
//		URL: "amqp://localhost", Functions: map[string]string{"orders": "sum"}, Prefetch: 1000,
//		Log: slog.Default(),
//	})
//
// A message is acknowledged once nothing is left to do for it: when the balancer has
// stored its task or, if the message has a reply_to, when RabbitMQ has confirmed the reply.
// With Options.RejectFailed, it waits for the outcome in any case. So this package stores
// nothing. After any failure RabbitMQ delivers the message again, and the
// balancer recognizes the task by the message's ID.
//
// A message that the balancer refuses is acknowledged once RabbitMQ has confirmed its copy in
// the queue of Options.Refused.
package amqp

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/internal/wire/loop"
)

// Options configure Run. All fields except RejectFailed and Refused are required.
type Options struct {
	// URL is the address of RabbitMQ, with user, password and virtual host.
	URL string
	// Functions maps each queue's name to the function that runs its messages.
	Functions map[string]string
	// Prefetch limits the messages of a queue that are not acknowledged yet.
	Prefetch int
	// RejectFailed keeps each message until its task has ended, and refuses it unless the task
	// has succeeded. A new message for such a task runs the task again.
	RejectFailed bool
	// Refused is the queue for the refused messages of all queues, or DeadLetter. Empty: each
	// queue has its own, whose name is that of the queue and ".refused".
	Refused string
	// Log receives a line when messages can't be passed on, and why.
	Log *slog.Logger
}

// Run consumes the queues until ctx ends. While RabbitMQ or a queue can't be used, it
// tries again. Each queue has connections of its own, so one does not affect another.
//
// Before it first consumes a queue, it checks the queue for its refused messages. If that one is
// missing or not writable, Run ends with an error.
func Run(ctx context.Context, c *client.Client, o Options) error {
	running, ctx := errgroup.WithContext(ctx)
	for name, function := range o.Functions {
		q := &queue{client: c, o: o, name: name, function: function, log: o.Log.With("queue", name)}
		q.refused = cmp.Or(o.Refused, name+refusedSuffix)
		running.Go(func() error { return q.run(ctx) })
	}
	return running.Wait()
}

// queue consumes one RabbitMQ queue and turns its messages into tasks.
type queue struct {
	client         *client.Client
	o              Options
	name, function string
	refused        string // the queue for refused messages, or DeadLetter
	log            *slog.Logger

	// The following fields outlast a session. Only the goroutine of run uses them.

	// checked means that checkRefusedQueue has passed.
	checked bool
	// stranded is a message that the balancer had not accepted when its session ended.
	stranded *order
	// singlesLeft is how many messages must still be taken singly.
	singlesLeft int
	// warned means that the log says that the balancer accepts no tasks.
	warned bool
}

// run consumes the queue, and reconnects after each error, until ctx ends. Its only error is an
// *unusableError.
func (q *queue) run(ctx context.Context) error {
	pauses := newPauses()
	known := "" // the last reason for trying again
	for {
		began := time.Now()
		err := q.consume(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if _, unusable := errors.AsType[*unusableError](err); unusable {
			return err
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
