package amqp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// connection is a connection to RabbitMQ. Close it with close.
type connection struct {
	*amqp.Connection
	cut context.CancelFunc // breaks it
}

// dial connects. The connection breaks when ctx ends. purpose labels it in
// RabbitMQ's list of connections.
func (q *queue) dial(ctx context.Context, purpose string) (*connection, error) {
	ctx, cut := context.WithCancel(ctx)
	c := &connection{cut: cut}
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName("reparto-amqp " + purpose + " " + q.name)
	err := c.call("connect to RabbitMQ", func() (err error) {
		c.Connection, err = amqp.DialConfig(q.o.URL, amqp.Config{
			Properties: properties,
			Dial: func(network, address string) (net.Conn, error) {
				raw, err := (&net.Dialer{}).DialContext(ctx, network, address)
				if err == nil {
					context.AfterFunc(ctx, func() { _ = raw.Close() })
				}
				return raw, err
			},
		})
		return err
	})
	if err != nil {
		cut()
		return nil, err
	}
	return c, nil
}

// call runs a request to RabbitMQ, and breaks the connection if that takes longer than
// connectTimeout.
func (c *connection) call(doing string, request func() error) error {
	late := time.AfterFunc(connectTimeout, c.cut)
	err := request()
	if !late.Stop() {
		return fmt.Errorf("RabbitMQ has not answered within %v", connectTimeout)
	}
	if err != nil {
		return explain(doing, err)
	}
	return nil
}

// close closes the connection. RabbitMQ first processes the frames already sent. close waits
// at most shutdownGrace for that, and ignores errors.
func (c *connection) close() {
	_ = c.CloseDeadline(time.Now().Add(shutdownGrace))
	c.cut()
}

// explain describes an error in the words of RabbitMQ, if it has any.
func explain(doing string, err error) error {
	if x, ok := errors.AsType[*amqp.Error](err); ok {
		return fmt.Errorf("%s: %s", doing, strings.TrimSpace(x.Reason))
	}
	return fmt.Errorf("%s: %w", doing, err)
}
