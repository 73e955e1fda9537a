package amqp

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
)

// session holds a consumer's state from connecting to RabbitMQ until an error. It has two
// connections, since RabbitMQ stops reading from one that publishes when its memory is full.
type session struct {
	*queue
	in, out    *connection
	deliveries <-chan amqp.Delivery
	settled    chan []settlement
	replying   sync.WaitGroup
	// ctx ends when the session must end, and has the reason as its cause. Calls in progress use
	// the context work, which at shutdown lasts shutdownGrace longer.
	ctx, work context.Context
}

var errClosed = errors.New("the connection to RabbitMQ was closed")

// consume connects and passes messages on until there is an error or ctx ends.
func (q *queue) consume(parent context.Context) error {
	ctx, end := context.WithCancelCause(parent)
	defer end(nil)
	work, cut := outlast(parent, shutdownGrace)
	defer cut()
	s := &session{queue: q, ctx: ctx, work: work, settled: make(chan []settlement, 16)}
	late := time.AfterFunc(connectTimeout, cut)
	err := s.connect()
	if !late.Stop() {
		err = fmt.Errorf("RabbitMQ has not answered within %v", connectTimeout)
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	defer s.close()
	if err != nil {
		return err
	}
	q.log.Info("consuming the queue", "function", q.function)
	for _, c := range []*connection{s.in, s.out} {
		broken := c.ch.NotifyClose(make(chan *amqp.Error, 1))
		watching.Go(func() {
			if err := <-broken; err != nil {
				end(explain("use RabbitMQ", err))
			}
			end(errClosed)
			cut()
		})
	}
	returned := s.out.ch.NotifyReturn(make(chan amqp.Return, 1))
	watching.Go(func() {
		for r := range returned {
			q.log.Warn("a reply was dropped, because its queue does not exist", "reply_to", r.RoutingKey, "task_id", r.MessageId)
		}
	})
	var acknowledging sync.WaitGroup
	acknowledging.Go(func() { acknowledge(s.in.ch, s.settled) })
	err = s.pass()
	end(err)
	s.replying.Wait()
	close(s.settled)
	acknowledging.Wait()
	return err
}

// connect connects twice and begins to consume the queue.
func (s *session) connect() (err error) {
	if s.in, err = s.dial(s.work, "reads"); err != nil {
		return err
	}
	if s.out, err = s.dial(s.work, "replies to"); err != nil {
		return err
	}
	if err = s.out.ch.Confirm(false); err != nil {
		return explain("ask RabbitMQ for confirms", err)
	}
	if err = s.in.ch.Qos(s.o.Prefetch, 0, false); err != nil {
		return explain("set the prefetch", err)
	}
	if s.deliveries, err = s.in.ch.Consume(s.name, "", false, false, false, false, nil); err != nil {
		return explain("consume the queue", err)
	}
	return nil
}

// close closes the connections that exist.
func (s *session) close() {
	for _, c := range []*connection{s.out, s.in} {
		if c != nil {
			c.close()
		}
	}
}

// pass enqueues messages as tasks until the session must end, and returns why.
func (s *session) pass() error {
	for {
		batch, err := s.next()
		if err != nil {
			return err
		}
		s.enqueue(batch)
	}
}

// maxBatch is the most messages that are enqueued together.
const maxBatch = 1000

// next waits for a message, and returns it with those that have arrived by then.
func (s *session) next() (batch []amqp.Delivery, err error) {
	select {
	case d, ok := <-s.deliveries:
		if !ok {
			return nil, s.reason()
		}
		batch = append(batch, d)
	case <-s.ctx.Done():
		return nil, context.Cause(s.ctx)
	}
	for len(batch) < maxBatch {
		select {
		case d, ok := <-s.deliveries:
			if !ok {
				return nil, s.reason()
			}
			batch = append(batch, d)
		default:
			return batch, nil
		}
	}
	return batch, nil
}

// reason returns why there are no more deliveries.
func (s *session) reason() error {
	if s.in.ch.IsClosed() {
		<-s.ctx.Done() // follows at once
		return context.Cause(s.ctx)
	}
	return errors.New("the queue was deleted")
}

// enqueue makes tasks of messages. It returns once the balancer has accepted or refused
// each of them, or the session ends. Meanwhile no further messages are taken, so they wait
// in RabbitMQ.
func (s *session) enqueue(batch []amqp.Delivery) {
	tasks := make([]client.DurableTask, len(batch))
	for i := range batch {
		tasks[i] = taskOf(&batch[i], s.function)
	}
	pauses := newPauses()
	for tries := 1; ; tries++ {
		var settled []settlement
		var later error
		left := 0
		for i, r := range s.client.EnqueueAll(s.work, tasks) {
			d := batch[i]
			d.Body = nil // may be large, and the balancer has it
			switch no := refused(r.Err); {
			case r.Err == nil && d.ReplyTo == "":
				settled = append(settled, settlement{tag: d.DeliveryTag})
			case r.Err == nil:
				s.replying.Go(func() { s.reply(d, r.ID) })
			case no != nil:
				s.log.Error("the balancer refuses a message for good: it goes to the queue's dead-letter exchange, if there is one",
					"message_id", d.MessageId, "reason", no.Reason, "error", no)
				s.replying.Go(func() { s.refuse(d, r.ID, no) })
			default:
				later = r.Err
				tasks[i].ID = r.ID // of the SDK, if the message has none; so a repeat adds no second task
				batch[left], tasks[left] = batch[i], tasks[i]
				left++
			}
		}
		if len(settled) > 0 {
			s.settled <- settled
		}
		if left == 0 {
			if tries > 1 {
				s.log.Info("the balancer accepts tasks again")
			}
			return
		}
		if left < len(batch) { // the batch made progress, so retry soon
			pauses.Reset()
		}
		clear(batch[left:])
		clear(tasks[left:])
		batch, tasks = batch[:left], tasks[:left]
		if s.ctx.Err() != nil {
			return
		}
		if tries == 1 {
			s.log.Warn("the balancer accepts no tasks at the moment: messages wait in RabbitMQ", "error", later)
		}
		wait(s.ctx, pauses.NextBackOff())
	}
}

// reply waits for the outcome of a message's task, publishes it, and settles the message.
func (s *session) reply(d amqp.Delivery, id string) {
	pauses := newPauses()
	for s.ctx.Err() == nil {
		out, err := s.client.Wait(s.ctx, id)
		if p, ok := replyTo(&d, id, out, err); ok {
			if s.publish(d.ReplyTo, p) {
				s.settled <- []settlement{{tag: d.DeliveryTag}}
			}
			return
		}
		if s.ctx.Err() == nil {
			s.log.Warn("the balancer does not say what became of a task; asking again", "task_id", id, "error", err)
			wait(s.ctx, pauses.NextBackOff())
		}
	}
}

// refuse rejects a message, after a reply that says why.
func (s *session) refuse(d amqp.Delivery, id string, why error) {
	if d.ReplyTo != "" {
		if p, _ := replyTo(&d, id, client.Outcome{}, why); !s.publish(d.ReplyTo, p) {
			return
		}
	}
	s.settled <- []settlement{{tag: d.DeliveryTag, reject: true}}
}

// publish sends a reply until RabbitMQ confirms it. It returns false if the session ends
// before that.
func (s *session) publish(to string, p amqp.Publishing) bool {
	pauses := newPauses()
	for {
		confirm, err := s.out.ch.PublishWithDeferredConfirmWithContext(s.work, "", to, true, false, p)
		if err == nil {
			var confirmed bool
			if confirmed, err = confirm.WaitContext(s.work); confirmed {
				return true
			}
		}
		if err == nil {
			err = errors.New("RabbitMQ does not accept it")
		}
		if s.ctx.Err() != nil || s.out.ch.IsClosed() {
			return false
		}
		s.log.Warn("a reply can't be published; trying again", "reply_to", to, "task_id", p.MessageId, "error", err)
		wait(s.ctx, pauses.NextBackOff())
	}
}
