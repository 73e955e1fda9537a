// Package rabbit carries the messages between balancers through RabbitMQ.
//
//	t, err := rabbit.Open("amqp://localhost", rabbit.Options{Cluster: "reparto", Node: "a"})
//	defer t.Close()
//	err = link.New(dispatcher, t, link.Options{}).Run(ctx)
//
// Each process has a queue and uses the queue's name as its address. The queue disappears
// with the process. An exchange copies messages to the queues of all.
package rabbit

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"
	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/engine/link"
	"reparto/internal/text/redact"
)

// Options configure a Transport.
type Options struct {
	// Cluster is the name of all balancers that exchange messages. It has at most
	// MaxCluster bytes.
	Cluster string
	// Node is the balancer's name, under which RabbitMQ lists its connections.
	Node string
	// Log receives a line when RabbitMQ can't be used, and why. Default: none.
	Log *slog.Logger
}

// MaxCluster is the longest name of a cluster, in bytes. RabbitMQ allows 255 for a queue.
const MaxCluster = 200

// MaxPayload is the largest payload or result that fits into a message, in bytes. RabbitMQ
// accepts messages of 16 MiB by default.
const MaxPayload = 15 << 20

const (
	// patience is how long RabbitMQ may take to connect and to pass on a first message.
	patience = 15 * time.Second
	// farewell is how long Close tries to send the last messages.
	farewell = time.Second
	// maxQueued limits the messages that wait to be sent, and those that wait to be
	// received, in bytes.
	maxQueued = 64 << 20
	// maxDirect is the size up to which Send writes a message itself, in bytes.
	maxDirect = 128 << 10
	// writeLimit is how long RabbitMQ may not read. It reads all the time, except where its
	// memory is full, and then it says so.
	writeLimit = 5 * time.Second
	// expiration is how long a message may wait in a queue.
	expiration = 30 * time.Second
)

var (
	errFull    = errors.New("too many messages wait to be sent to RabbitMQ")
	errClosed  = errors.New("the connection to RabbitMQ was closed by this balancer")
	errStarted = errors.New("not connected to RabbitMQ yet")
)

// Transport is a link.Transport. It connects again for as long as it is open.
type Transport struct {
	location string
	uri      amqp.URI // of location
	prefix   string   // of all addresses
	opt      Options
	exchange string
	address  string

	in, out *queue[message]
	stop    context.CancelFunc // ends everything at once
	closing chan struct{}      // closed by Close
	done    chan struct{}      // closed when all goroutines have ended

	// writing is held while a message is taken from out and written, which keeps the order.
	writing sync.Mutex

	mu   sync.Mutex  // guards what follows
	err  error       // why nothing can be sent; nil: messages pass
	conn *connection // for sending
}

// message is a message to be sent, or an event that was received.
type message struct {
	to   string
	kind string // checkType or empty
	link.Event
}

// Open returns a Transport that connects in the background. It returns an error only if
// the URL or an option is invalid. Call Close to stop it.
func Open(location string, o Options) (*Transport, error) {
	t, err := newTransport(location, o)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background()) // lasts until Close
	t.stop = stop
	go t.run(ctx)
	return t, nil
}

// newTransport returns a Transport with a new address, and does not connect.
func newTransport(location string, o Options) (*Transport, error) {
	uri, err := parse(location)
	if err != nil {
		return nil, err
	}
	if len(o.Cluster) > MaxCluster {
		return nil, fmt.Errorf("the name of the cluster has %d bytes: want at most %d", len(o.Cluster), MaxCluster)
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	id := make([]byte, 8)
	_, _ = rand.Read(id) // never fails
	prefix := "reparto.1." + o.Cluster + "."
	return &Transport{
		location: location, uri: uri, opt: o, prefix: prefix, exchange: prefix + "all", address: prefix + hex.EncodeToString(id), err: errStarted,
		in: newQueue[message](), out: newQueue[message](), closing: make(chan struct{}), done: make(chan struct{}),
	}, nil
}

// parse reads a URL. Its errors don't contain the password.
func parse(location string) (amqp.URI, error) {
	uri, err := amqp.ParseURI(location)
	if err == nil {
		return uri, nil
	}
	const want = "want amqp://USER:PASSWORD@HOST:PORT/VHOST, or amqps://…, with %XX for special characters"
	if _, quotes := errors.AsType[*url.Error](err); quotes || redact.Ambiguous(location) {
		return uri, errors.New(want)
	}
	return uri, fmt.Errorf("%s: %w", want, err)
}

// Check returns an error if Open would not accept the URL.
func Check(location string) error {
	_, err := parse(location)
	return err
}

// Close sends the messages that wait, within a second, and ends the connections. It does
// not return before all goroutines have ended. Call it once.
func (t *Transport) Close() {
	close(t.closing)
	if t.Err() != nil { // nothing waits
		t.stop()
	}
	late := time.AfterFunc(2*farewell, t.stop)
	<-t.done
	late.Stop()
	t.stop()
}

// Self implements link.Transport.
func (t *Transport) Self() string { return t.address }

// Err returns nil while messages pass, and otherwise why they don't.
func (t *Transport) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

// Send implements link.Transport. It writes a small message itself if none waits, since
// that is faster than to wake another goroutine.
func (t *Transport) Send(to string, body []byte) error {
	t.mu.Lock()
	err, conn := t.err, t.conn
	t.mu.Unlock()
	if err != nil {
		return err
	}
	m := message{to: to, Event: link.Event{Body: body}}
	if len(body) <= maxDirect && t.writing.TryLock() {
		defer t.writing.Unlock()
		if t.out.empty() {
			return t.publish(conn, m)
		}
	}
	m.Body = bytes.Clone(body)
	if !t.out.push(m, len(body)) {
		return errFull
	}
	return nil
}

// publish writes a message. It blocks for at most writeLimit.
func (t *Transport) publish(c *connection, m message) (err error) {
	if len(m.Body) <= maxDirect {
		c.socket.join()
		defer func() { err = cmp.Or(c.socket.flush(), err) }()
	}
	exchange := ""
	if m.to == "" {
		exchange = t.exchange
	}
	return c.ch.PublishWithContext(context.Background(), exchange, m.to, false, false, amqp.Publishing{ // which ignores the context
		ReplyTo: t.address, Type: m.kind, Body: m.Body,
	})
}

// Receive implements link.Transport.
func (t *Transport) Receive(ctx context.Context) (link.Event, error) {
	m, err := t.in.pop(ctx)
	return m.Event, err
}

// up records that messages pass, and where to write them.
func (t *Transport) up(c *connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		t.err, t.conn = nil, c
		t.in.push(message{Event: link.Event{Up: true}}, 0)
	}
}

// down records why no messages pass, and drops those that wait. It reports whether that is
// new.
func (t *Transport) down(err error) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.err != nil && t.err.Error() == err.Error()
	if t.err == nil {
		t.in.push(message{Event: link.Event{Down: true}}, 0)
	}
	t.err = err
	t.out.clear()
	return !known
}

// run connects again and again until the Transport is closed.
func (t *Transport) run(ctx context.Context) {
	defer close(t.done)
	pause := backoff.NewExponentialBackOff()
	pause.InitialInterval, pause.MaxInterval = 100*time.Millisecond, 5*time.Second
	for {
		began := time.Now()
		err := t.converse(ctx)
		if ctx.Err() != nil || t.closed() {
			t.down(errClosed)
			return
		}
		t.fail(err)
		if time.Since(began) > patience { // it worked
			pause.Reset()
		}
		select {
		case <-time.After(pause.NextBackOff()):
		case <-t.closing:
		case <-ctx.Done():
		}
	}
}

func (t *Transport) closed() bool {
	select {
	case <-t.closing:
		return true
	default:
		return false
	}
}

// fail records and logs why no messages pass.
func (t *Transport) fail(err error) {
	if t.down(err) {
		t.opt.Log.Warn("RabbitMQ can't be used, so this balancer hands no tasks over; it tries again", "error", err)
	}
}

// explain describes an error in the words of RabbitMQ, if it has any.
func (t *Transport) explain(doing string, err error) error {
	text := err.Error()
	if x, ok := errors.AsType[*amqp.Error](err); ok {
		text = x.Reason
	}
	return fmt.Errorf("%s at %s:%d as user %q: %s", doing, t.uri.Host, t.uri.Port, t.uri.Username, strings.TrimSpace(text))
}
