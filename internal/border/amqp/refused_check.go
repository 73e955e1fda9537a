package amqp

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/wire/loop"
)

// unusableError means that the queue for refused messages is missing or not writable at the start.
type unusableError struct{ queue, refused, problem, remedy string }

func (e *unusableError) Error() string {
	return fmt.Sprintf("the queue %q, for the refused messages of %q, %s: %s, or name another queue with --refused, "+
		"or give --refused %s if %q has a dead-letter exchange", e.refused, e.queue, e.problem, e.remedy, DeadLetter, e.queue)
}

// declarationGap is how long an application may take between declaring a queue and that for its refused messages.
const declarationGap = time.Second

// checkRefusedQueue returns an *unusableError unless refused messages can be moved. It declares nothing, and leaves no
// message. After any other error, such as a missing q, the caller must check again.
func (q *queue) checkRefusedQueue(ctx context.Context) error {
	conn, err := q.dial(ctx, "checks")
	if err != nil {
		return err
	}
	defer conn.close()
	if err := conn.findQueue(q.name); err != nil {
		return err
	}
	err = conn.findQueue(q.refused)
	if errors.Is(err, errNoQueue) && loop.Sleep(ctx, declarationGap) {
		err = conn.findQueue(q.refused)
		if errors.Is(err, errNoQueue) {
			return &unusableError{q.name, q.refused, "does not exist", "declare it"}
		}
	}
	if err != nil {
		return err
	}
	allowed, err := conn.mayPublish(q.refused)
	if err == nil && !allowed {
		return &unusableError{q.name, q.refused, "is not writable", "let the user write to the exchange amq.default"}
	}
	return err
}

var errNoQueue = errors.New("NOT_FOUND - the queue does not exist")

// findQueue returns errNoQueue if a queue does not exist. It returns nil if the user may not ask.
func (c *connection) findQueue(name string) error {
	return c.call("look for the queue "+name, func() error {
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		_, err = ch.QueueDeclarePassive(name, false, false, false, false, nil)
		switch codeOf(err) {
		case amqp.NotFound:
			return errNoQueue
		case amqp.AccessRefused, amqp.ResourceLocked:
			return nil
		}
		return err
	})
}

// mayPublish reports whether the user may publish to a queue. RabbitMQ checks that right at once, also in a
// transaction that is rolled back. The connection may be broken afterwards.
func (c *connection) mayPublish(queue string) (allowed bool, err error) {
	blocked := c.NotifyBlocked(make(chan amqp.Blocking, 2))
	err = c.call("check the right to publish", func() error {
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		if err := ch.Tx(); err != nil {
			return err
		}
		if err := ch.Publish("", queue, false, false, amqp.Publishing{}); err != nil {
			return err
		}
		rolledBack := make(chan error, 1)
		go func() { rolledBack <- ch.TxRollback() }()
		select {
		case err = <-rolledBack:
		case b := <-blocked:
			// RabbitMQ is short of memory or disk space, and needs its consumers more than ever. A missing right loses
			// no message later, so assume the right.
			c.cut()
			if err = <-rolledBack; b.Active {
				allowed = true
				return nil
			}
		}
		if err == nil {
			allowed = true
			return nil
		}
		if ch.IsClosed() {
			if why := <-closed; why != nil && why.Code == amqp.AccessRefused {
				return nil
			}
		}
		return err
	})
	return allowed, err
}

// codeOf returns the code with which RabbitMQ has closed a channel or a connection; 0 for any other error.
func codeOf(err error) int {
	if x, ok := errors.AsType[*amqp.Error](err); ok && x.Server {
		return x.Code
	}
	return 0
}
