package amqp

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/wire/loop"
)

// session holds a consumer's state from connecting to RabbitMQ until an error. Replies have
// other connections, since RabbitMQ stops reading from one that publishes when its memory is full.
type session struct {
	*queue
	conn       *connection
	ch         *amqp.Channel
	consumer   string               // its tag
	deliveries <-chan amqp.Delivery // nil while there is no consumer
	cancelled  bool                 // deliveries gets no further messages

	replies   replies
	mover     mover
	finishing sync.WaitGroup // the messages that wait for an outcome or a reply
	settled   chan []settlement
	unsettled atomic.Int64
	// ctx ends when the session must end, and has the reason as its cause. Calls in progress use
	// the context work, which at shutdown lasts shutdownGrace longer.
	ctx, work context.Context
}

var errClosed = errors.New("the connection to RabbitMQ was closed")

// consume connects and passes messages on until there is an error or ctx ends.
func (q *queue) consume(parent context.Context) (err error) {
	if !q.checked && q.refused != DeadLetter {
		if err := q.checkRefusedQueue(parent); err != nil {
			return err
		}
		q.checked = true
	}
	ctx, end := context.WithCancelCause(parent)
	defer end(nil)
	work, cut := loop.Outlast(parent, shutdownGrace)
	defer cut()
	s := &session{
		queue: q, ctx: ctx, work: work, settled: make(chan []settlement, 16),
		replies: replies{shared: publisher{q: q, life: work}, alone: publisher{q: q, life: work}},
		mover:   mover{q: q, publisher: publisher{q: q, life: work, movesMessages: true}},
	}
	if s.conn, err = q.dial(work, "reads"); err != nil {
		return err
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	defer s.conn.close()
	defer s.replies.close()
	defer s.mover.publisher.close()
	err = s.conn.call("open a channel", func() (err error) {
		if s.ch, err = s.conn.Channel(); err != nil {
			return err
		}
		return s.ch.Qos(s.o.Prefetch, 0, false)
	})
	if err != nil {
		return err
	}
	broken := s.ch.NotifyClose(make(chan *amqp.Error, 1))
	watching.Go(func() {
		if err := <-broken; err != nil {
			end(explain("use RabbitMQ", err))
		}
		end(errClosed)
		cut()
	})
	var acknowledging sync.WaitGroup
	acknowledging.Go(func() { acknowledge(s.ch, s.settled) })
	err = s.run()
	end(err)
	s.finishing.Wait()
	close(s.settled)
	acknowledging.Wait()
	return err
}

// run passes messages on until the session must end, and returns why.
func (s *session) run() error {
	s.awaitBalancer()
	for {
		batch, err := s.next()
		if err != nil {
			return err
		}
		s.unsettled.Add(int64(len(batch)))
		orders := make([]*order, 0, len(batch))
		for _, d := range batch {
			if d.Headers[waitingHeader] != nil {
				s.finishing.Go(func() { s.setAside(&d, nil) })
				continue
			}
			o := newOrder(d, s.function)
			if s.stranded != nil && o.repeats(s.stranded) {
				o.task.ID, s.stranded = s.stranded.task.ID, nil
			}
			orders = append(orders, o)
		}
		s.pass(orders)
	}
}

// pass makes tasks of messages. It returns once the balancer has accepted or refused each of
// them, or the session ends. Meanwhile further messages wait in RabbitMQ.
func (s *session) pass(orders []*order) {
	defer s.unsubscribeLate()()
	s.singlesLeft = max(s.singlesLeft-1, 0)
	pauses := newPauses()
	for {
		s.admit(s.work, orders)
		left := s.dispose(orders)
		if len(left) == 0 {
			s.accepting()
			return
		}
		if len(left) < len(orders) { // the batch made progress, so retry soon
			pauses.Reset()
		}
		orders = left
		if s.deliveries == nil {
			s.singlesLeft = singly
		}
		s.notAccepting(orders[0].err)
		if loop.Sleep(s.ctx, pauses.NextBackOff()); s.ctx.Err() != nil {
			s.stranded, s.singlesLeft = orders[0], singly
			return
		}
	}
}

// dispose settles the messages that the balancer has accepted or refused, now or once their
// outcome is published. It returns the others.
func (s *session) dispose(orders []*order) (left []*order) {
	var done []settlement
	for _, o := range orders {
		switch no := refused(o.err); {
		case o.err != nil && no == nil:
			left = append(left, o)
		case no != nil:
			s.finishing.Go(func() { s.refuse(&o.message, o.task.ID, no) })
		case o.message.ReplyTo != "" || s.o.RejectFailed:
			if s.refused == DeadLetter { // otherwise the message may have to be copied
				o.message.Body, o.task.Payload = nil, nil // may be large, and the balancer has it
			}
			s.finishing.Go(func() { s.await(&o.message, o.task.ID) })
		default:
			done = append(done, settlement{tag: o.message.DeliveryTag})
		}
	}
	s.settle(done...)
	return left
}
