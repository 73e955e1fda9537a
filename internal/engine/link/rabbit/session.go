package rabbit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/engine/link"
)

// session is the time from connecting to RabbitMQ until an error. It has two connections,
// since RabbitMQ stops reading from one that publishes when its memory is full.
type session struct {
	t          *Transport
	in, out    *connection
	deliveries <-chan amqp.Delivery
	// Messages pass once one has come back from the exchange, and another one directly.
	// That also shows missing permissions, which RabbitMQ reports late or never.
	fromAll, direct bool
	blocked         bool
	passed          time.Time // when messages were last known to pass
}

// connection is a connection to RabbitMQ with one channel.
type connection struct {
	socket socket
	conn   *amqp.Connection
	ch     *amqp.Channel
	broken chan *amqp.Error
}

// checkType is the type of messages by which a session checks that messages pass. Others
// ignore them.
const checkType = "check"

// checkInterval is the interval of these checks.
const checkInterval = 5 * time.Second

// converse connects, and passes messages until there is an error, or until Close was
// called and the last messages are sent.
func (t *Transport) converse(ctx context.Context) error {
	ctx, cut := context.WithCancel(ctx) // closes the connections
	defer cut()
	s := &session{t: t, passed: time.Now()}
	late := time.AfterFunc(patience, cut)
	err := s.open(ctx)
	if !late.Stop() {
		err = t.explain("connect to RabbitMQ", fmt.Errorf("no answer within %v", patience))
	}
	defer s.close()
	if err != nil {
		return err
	}
	blocked := s.out.conn.NotifyBlocked(make(chan amqp.Blocking, 1))
	sent := make(chan error, 1)
	var writing sync.WaitGroup
	defer writing.Wait()
	defer cut()
	defer s.close()
	writing.Go(func() { sent <- s.write(ctx) })
	s.check()
	watch := time.NewTicker(checkInterval)
	defer watch.Stop()
	for {
		select {
		case d, ok := <-s.deliveries:
			if !ok {
				return s.in.reason(t, "the balancer's queue was deleted")
			}
			s.deliver(&d)
		case b := <-blocked:
			s.block(b)
		case err := <-sent:
			return err
		case err := <-s.out.broken:
			return t.ended(err, "the connection was closed")
		case <-watch.C:
			if !s.blocked && time.Since(s.passed) > patience {
				return t.explain("use RabbitMQ", fmt.Errorf("a message has not come back within %v", patience))
			}
			if !s.blocked {
				s.check()
			}
		}
	}
}

// open connects twice, and declares what this process needs.
func (s *session) open(ctx context.Context) (err error) {
	t := s.t
	if s.in, err = t.dial(ctx, "receives"); err != nil {
		return err
	}
	if s.out, err = t.dial(ctx, "sends"); err != nil {
		return err
	}
	// Transient and deleted with its last queue, so nothing is left of a cluster.
	if err = s.in.ch.ExchangeDeclare(t.exchange, amqp.ExchangeFanout, false, true, false, false, nil); err != nil {
		return t.explain("declare the exchange "+t.exchange, err)
	}
	classic := amqp.Table{
		amqp.QueueTypeArg:       amqp.QueueTypeClassic, // whatever the default is
		amqp.QueueMessageTTLArg: expiration.Milliseconds(),
	}
	if _, err = s.in.ch.QueueDeclare(t.address, false, true, true, false, classic); err != nil {
		return t.explain("declare the queue "+t.address, err)
	}
	if err = s.in.ch.QueueBind(t.address, "", t.exchange, false, nil); err != nil {
		return t.explain("bind the queue "+t.address, err)
	}
	if s.deliveries, err = s.in.ch.Consume(t.address, "", true, true, false, false, nil); err != nil {
		return t.explain("read the queue "+t.address, err)
	}
	return nil
}

// dial opens a connection, which is closed when ctx ends.
func (t *Transport) dial(ctx context.Context, does string) (*connection, error) {
	name := amqp.NewConnectionProperties()
	name.SetClientConnectionName("reparto balancer " + t.opt.Node + " " + does)
	c := &connection{broken: make(chan *amqp.Error, 1)}
	var err error
	c.conn, err = amqp.DialConfig(t.location, amqp.Config{
		Properties: name, Locale: "en_US",
		Dial: func(network, address string) (net.Conn, error) {
			raw, err := (&net.Dialer{}).DialContext(ctx, network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = raw.Close() })
			}
			c.socket.Conn = raw
			return &c.socket, err
		},
	})
	if err != nil {
		return nil, t.explain("connect to RabbitMQ", err)
	}
	if c.ch, err = c.conn.Channel(); err != nil {
		_ = c.conn.CloseDeadline(time.Now().Add(farewell))
		return nil, t.explain("connect to RabbitMQ", err)
	}
	c.ch.NotifyClose(c.broken)
	return c, nil
}

// reason returns why the connection does not work any more.
func (c *connection) reason(t *Transport, otherwise string) error {
	select {
	case err := <-c.broken:
		return t.ended(err, otherwise)
	default:
		return t.ended(nil, otherwise)
	}
}

// ended describes the end of a connection, for which RabbitMQ may have given a reason.
func (t *Transport) ended(err *amqp.Error, otherwise string) error {
	if err == nil {
		return t.explain("use RabbitMQ", errors.New(otherwise))
	}
	return t.explain("use RabbitMQ", err)
}

// close closes both connections. Whatever was written is processed first.
func (s *session) close() {
	for _, c := range []*connection{s.out, s.in} {
		if c != nil {
			_ = c.conn.CloseDeadline(time.Now().Add(farewell)) // it may be closed already
		}
	}
}

// write sends messages until ctx ends, or until Close was called and none waits.
func (s *session) write(ctx context.Context) error {
	t := s.t
	for {
		if ok, err := t.writeNext(s.out); err != nil {
			return s.out.reason(t, err.Error())
		} else if ok {
			continue
		}
		select {
		case <-t.out.ready:
		case <-t.closing:
			if t.out.empty() { // select also chooses this case if a message has just arrived
				return errClosed
			}
		case <-ctx.Done():
			return errClosed
		}
	}
}

// writeNext writes the first message that waits. It returns false if there is none.
func (t *Transport) writeNext(c *connection) (ok bool, err error) {
	t.writing.Lock()
	defer t.writing.Unlock()
	m, ok := t.out.next()
	if ok {
		err = t.publish(c, m)
	}
	return ok, err
}

// check sends a message to this process on both ways.
func (s *session) check() {
	for _, to := range []string{"", s.t.address} {
		s.t.out.push(message{to: to, kind: checkType}, 0)
	}
}

// deliver passes a message on.
func (s *session) deliver(d *amqp.Delivery) {
	t := s.t
	if d.Type == checkType {
		if d.ReplyTo != t.address || s.blocked {
			return
		}
		s.fromAll, s.direct = s.fromAll || d.Exchange != "", s.direct || d.Exchange == ""
		if s.fromAll && s.direct {
			s.passed, s.fromAll, s.direct = time.Now(), false, false
			t.up(s.out)
		}
		return
	}
	if t.Err() != nil {
		return // the first event of a connection is that it works
	}
	var from string // of another program
	if strings.HasPrefix(d.ReplyTo, t.prefix) {
		from = d.ReplyTo
	}
	if d.Body == nil {
		d.Body = []byte{}
	}
	t.in.push(message{Event: link.Event{From: from, Body: d.Body}}, len(d.Body))
}

// block handles that RabbitMQ accepts no messages any more, or again.
func (s *session) block(b amqp.Blocking) {
	if s.blocked = b.Active; s.blocked {
		s.t.fail(s.t.explain("use RabbitMQ", fmt.Errorf("it accepts no messages at the moment (%s)", b.Reason)))
		return
	}
	s.passed = time.Now()
	s.check()
}
