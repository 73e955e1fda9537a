package link

import (
	"context"
	"log/slog"
)

// Transport carries messages between balancers. Messages from one sender to one receiver
// arrive in order. Any message may be lost, and nothing reports that. Methods may be
// called concurrently.
type Transport interface {
	// Self returns the address under which others reach this process. It stays the same
	// when the connection is made again, and no other process ever has the same.
	Self() string
	// Send sends body to one address, or to all balancers if to is empty. It does not
	// wait for delivery. It returns an error if there is no connection, or if too much
	// waits to be sent. It does not use body after it has returned.
	Send(to string, body []byte) error
	// Receive blocks until the next event, or until ctx ends, and then returns its error.
	// The first event of a working connection is Up. Receive returns any other error only
	// if the transport can't be used any more. The receiver owns Event.Body.
	Receive(ctx context.Context) (Event, error)
}

// Connection is a Transport as its owner sees it.
type Connection interface {
	Transport
	// Err returns nil while messages pass, and otherwise why they don't.
	Err() error
	// Close tries to send the messages that wait, disconnects, and waits for all goroutines.
	Close()
}

// BrokerOptions describe a Connection to a message broker.
type BrokerOptions struct {
	URL string
	// Cluster is the name of all balancers that exchange messages, and Node the name of this one.
	Cluster, Node string
	// MaxPayload is the largest payload or result of a task, in bytes.
	MaxPayload int
	Log        *slog.Logger
}

// Event is a message, or a change of the connection: exactly one of Body, Up and Down is
// set.
type Event struct {
	// From is the address of the message's sender. It is empty if that is no balancer; such
	// messages are ignored.
	From string
	Body []byte
	// Up means that the connection was made, and Down that it was lost. Messages on their
	// way may be lost with it.
	Up, Down bool
}
