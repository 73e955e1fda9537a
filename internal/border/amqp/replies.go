package amqp

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/wire/loop"
)

// replies publishes the replies of a session. Its methods may be called concurrently.
//
// RabbitMQ refuses a message by closing its channel, which fails all others that are not
// confirmed yet. Each of these is then published alone, to find the one that is refused.
type replies struct {
	shared, alone publisher
	turn          sync.Mutex // held while a reply is published alone
}

// replyRefused means that RabbitMQ will not take a reply.
type replyRefused struct{ cause *amqp.Error }

func (e *replyRefused) Error() string { return strings.TrimSpace(e.cause.Reason) }

func (e *replyRefused) tooLarge() bool {
	return e.cause.Code == amqp.ContentTooLarge || e.cause.Code == amqp.PreconditionFailed && strings.Contains(e.cause.Reason, "size")
}

// maxCrashes is how often a reply may end its connection before it counts as refused.
const maxCrashes = 3

// publish sends a reply until RabbitMQ confirms it. It returns a *replyRefused if RabbitMQ
// never will, and another error once ctx has ended. It makes one attempt even then.
func (r *replies) publish(ctx context.Context, to string, p amqp.Publishing) error {
	pauses, crashes := newPauses(), 0
	for {
		err := r.shared.publish(to, p)
		if _, closed := errors.AsType[*amqp.Error](err); closed {
			r.turn.Lock()
			err = r.alone.publish(to, p)
			r.turn.Unlock()
		}
		if x, ok := errors.AsType[*amqp.Error](err); ok && x.Server && x.Code != amqp.ConnectionForced {
			if crashes++; x.Recover || crashes == maxCrashes { // Recover: an error of the channel alone
				return &replyRefused{x}
			}
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		r.shared.q.log.Warn("a reply can't be published; trying again", "reply_to", to, "task_id", p.MessageId, "error", err)
		loop.Sleep(ctx, pauses.NextBackOff())
	}
}

// close closes the connections. No publish may be running.
func (r *replies) close() {
	r.shared.close()
	r.alone.close()
}

// publisher is a channel with confirms, on a connection of its own. It opens both when they
// are needed, and again after they have closed.
type publisher struct {
	q        *queue
	life     context.Context // its end breaks the connection
	watching sync.WaitGroup
	// movesMessages makes publish fail if the queue does not exist. Calls of publish must then take turns.
	movesMessages bool

	opening sync.Mutex // guards what follows, and is held while they are opened
	conn    *connection
	ch      *replyChannel
	failure error // of the last attempt to connect
	failed  time.Time
}

type replyChannel struct {
	*amqp.Channel
	returned chan amqp.Return
	closed   chan struct{}
	why      *amqp.Error // set before closed is closed
}

// hasReturned reports whether RabbitMQ has returned a message since the last call. It does that before it confirms the
// message.
func (ch *replyChannel) hasReturned() bool {
	select {
	case _, open := <-ch.returned:
		return open
	default:
		return false
	}
}

// directReply begins the address of a client that uses RabbitMQ's direct reply-to.
const directReply = "amq.rabbitmq.reply-to"

// publish sends a message and waits for its confirmation. The error is an *amqp.Error only
// if the channel closed meanwhile.
func (p *publisher) publish(to string, m amqp.Publishing) error {
	ch, err := p.channel()
	if err != nil {
		return err
	}
	mandatory := !strings.HasPrefix(to, directReply) // RabbitMQ returns these even if it has delivered them
	confirm, err := ch.PublishWithDeferredConfirmWithContext(p.life, "", to, mandatory, false, m)
	if err == nil {
		var confirmed bool
		confirmed, err = confirm.WaitContext(p.life)
		if p.movesMessages && ch.hasReturned() {
			return errors.New("the queue does not exist")
		}
		if confirmed {
			return nil
		}
	}
	switch {
	case ch.IsClosed():
		<-ch.closed
		return ch.why
	case err == nil:
		return errors.New("its queue does not accept it")
	}
	return explain("publish", err)
}

// channel returns an open channel.
func (p *publisher) channel() (*replyChannel, error) {
	p.opening.Lock()
	defer p.opening.Unlock()
	if p.ch != nil && !p.ch.IsClosed() {
		return p.ch, nil
	}
	if time.Since(p.failed) > shortestPause { // else all replies that wait here would try in turn
		if p.failure = p.open(); p.failure != nil {
			p.failed = time.Now()
		}
	}
	return p.ch, p.failure
}

func (p *publisher) open() (err error) {
	if p.conn != nil && p.conn.IsClosed() {
		p.conn.close()
		p.conn = nil
	}
	if p.conn == nil {
		purpose := "replies to"
		if p.movesMessages {
			purpose = "moves refused messages of"
		}
		p.conn, err = p.q.dial(p.life, purpose)
		if err != nil {
			return err
		}
	}
	ch := &replyChannel{closed: make(chan struct{}), why: amqp.ErrClosed}
	err = p.conn.call("open a channel for replies", func() (err error) {
		if ch.Channel, err = p.conn.Channel(); err != nil {
			return err
		}
		return ch.Confirm(false)
	})
	if err != nil {
		return err
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	ch.returned = ch.NotifyReturn(make(chan amqp.Return, 1))
	p.watching.Go(func() {
		defer close(ch.closed)
		if !p.movesMessages {
			for r := range ch.returned {
				p.q.log.Warn("a reply was dropped, because its queue does not exist", "reply_to", r.RoutingKey, "task_id", r.MessageId)
			}
		}
		if why := <-closed; why != nil {
			ch.why = why
		}
	})
	p.ch = ch
	return nil
}

func (p *publisher) close() {
	if p.conn != nil {
		p.conn.close()
	}
	p.watching.Wait()
}
