package amqp

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/text/clip"
	"reparto/internal/wire/loop"
)

// DeadLetter as Options.Refused rejects the refused messages, so RabbitMQ passes them to their queue's dead-letter
// exchange. Without such an exchange, RabbitMQ deletes them.
const DeadLetter = "dead-letter"

// refusedSuffix follows the name of a queue in that of its default queue for refused messages.
const refusedSuffix = ".refused"

// copyPrefix begins the headers that a refused message gets. Because of the "x-", they are no metadata of its task
// when it is published again.
const copyPrefix = "x-reparto-"

// waitingHeader marks a refused message that has returned to the end of its own queue. It gets no task and no reply.
const waitingHeader = copyPrefix + "waiting"

// A refused message that can't be moved is held for this long before it returns to the end of its own queue.
const (
	// longestHold is far below RabbitMQ's consumer_timeout, after which a delivery counts towards the delivery limit.
	longestHold = time.Minute
	// shortestHold applies while such messages take half of Options.Prefetch, and would soon keep out all others.
	shortestHold = time.Second
)

// mover moves the refused messages of a session to their queue. Its methods may be called concurrently.
type mover struct {
	q *queue
	// turn guards publisher, which finds a returned message only if it publishes one at a time.
	turn      sync.Mutex
	publisher publisher
	held      atomic.Int64 // the messages that wait for another attempt
	failing   atomic.Bool  // the log says that messages can't be moved
}

// move returns true once RabbitMQ has confirmed a copy of a message, so that the original may be acknowledged. It
// returns false if ctx ends first, but makes one attempt even then. why is nil for a message that has waitingHeader.
func (m *mover) move(ctx context.Context, d *amqp.Delivery, why *failure) bool {
	if m.attempt(d, why) {
		return true
	}
	m.held.Add(1)
	defer m.held.Add(-1)
	pauses, began := newPauses(), time.Now()
	for loop.Sleep(ctx, min(pauses.NextBackOff(), shortestHold)) {
		if m.attempt(d, why) {
			return true
		}
		hold := longestHold
		if 2*m.held.Load() >= int64(m.q.o.Prefetch) {
			hold = shortestHold
		}
		if time.Since(began) < hold {
			continue
		}
		waiting := m.copyOf(d, why)
		waiting.Headers[waitingHeader] = true
		if m.publish(m.q.name, waiting) == nil {
			return true
		}
	}
	return false
}

// attempt publishes a message to the queue for refused ones, and reports whether that queue has taken it.
func (m *mover) attempt(d *amqp.Delivery, why *failure) bool {
	err := m.publish(m.q.refused, m.copyOf(d, why))
	if codeOf(err) == amqp.FrameError { // the headers of the message leave no room for ours
		err = m.publish(m.q.refused, m.copyOf(d, nil))
	}
	switch wasFailing := m.failing.Swap(err != nil); {
	case err != nil && !wasFailing:
		m.q.log.Error("refused messages can't be moved; they stay in their queue, and others continue",
			"to", m.q.refused, "error", err)
	case err == nil && wasFailing:
		m.q.log.Info("refused messages are moved again", "to", m.q.refused)
	}
	return err == nil
}

func (m *mover) publish(to string, p amqp.Publishing) error {
	m.turn.Lock()
	defer m.turn.Unlock()
	return m.publisher.publish(to, p)
}

// copyOf returns a message with the body and the properties of d, and with headers that describe why, unless it is nil.
func (m *mover) copyOf(d *amqp.Delivery, why *failure) amqp.Publishing {
	p := amqp.Publishing{
		Headers: amqp.Table{}, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding,
		DeliveryMode: d.DeliveryMode, Priority: d.Priority, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo,
		MessageId: d.MessageId, Timestamp: d.Timestamp, Type: d.Type, AppId: d.AppId, Body: d.Body,
	}
	maps.Copy(p.Headers, d.Headers)
	delete(p.Headers, waitingHeader)
	delete(p.Headers, "x-delivery-count")
	if d.Expiration != "" { // RabbitMQ would delete the copy after this time
		p.Headers[copyPrefix+"expiration"] = d.Expiration
	}
	if d.UserId != "" { // RabbitMQ refuses the name of another user
		p.Headers[copyPrefix+"user-id"] = d.UserId
	}
	if routes, has := p.Headers["CC"]; has { // RabbitMQ would deliver the copy to these queues too
		p.Headers[copyPrefix+"cc"] = routes
		delete(p.Headers, "CC")
	}
	if why != nil {
		p.Headers[copyPrefix+"state"] = why.State
		p.Headers[copyPrefix+"reason"] = why.Reason
		p.Headers[copyPrefix+"message"] = clip.Head(why.Message, 1024)
		p.Headers[copyPrefix+"task-id"] = why.TaskID
		p.Headers[copyPrefix+"queue"] = m.q.name
	}
	return p
}
