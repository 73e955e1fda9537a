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

// connection is a connection to RabbitMQ with one channel.
type connection struct {
	conn *amqp.Connection
	ch   *amqp.Channel
}

// dial connects. The connection breaks when ctx ends. purpose labels it in
// RabbitMQ's list of connections.
func (q *queue) dial(ctx context.Context, purpose string) (*connection, error) {
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName("reparto-amqp " + purpose + " " + q.name)
	conn, err := amqp.DialConfig(q.o.URL, amqp.Config{
		Properties: properties,
		Dial: func(network, address string) (net.Conn, error) {
			raw, err := (&net.Dialer{}).DialContext(ctx, network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { _ = raw.Close() })
			}
			return raw, err
		},
	})
	if err != nil {
		return nil, explain("connect to RabbitMQ", err)
	}
	ch, err := conn.Channel()
	if err != nil {
		_ = conn.CloseDeadline(time.Now().Add(shutdownGrace))
		return nil, explain("connect to RabbitMQ", err)
	}
	return &connection{conn, ch}, nil
}

// close closes the connection. RabbitMQ first processes the frames already sent. close waits
// at most shutdownGrace for that, and ignores errors.
func (c *connection) close() { _ = c.conn.CloseDeadline(time.Now().Add(shutdownGrace)) }

// explain describes an error in the words of RabbitMQ, if it has any.
func explain(doing string, err error) error {
	if x, ok := errors.AsType[*amqp.Error](err); ok {
		return fmt.Errorf("%s: %s", doing, strings.TrimSpace(x.Reason))
	}
	return fmt.Errorf("%s: %w", doing, err)
}
