package rabbit

import (
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/engine/link"
)

// Inspection describes a RabbitMQ server as a balancer would find it.
type Inspection struct {
	// Product and Version are reported by the server.
	Product, Version string
	User, Vhost      string
	// Alarm is the server's reason for accepting no messages, such as "low on memory".
	Alarm string
	// Err is any other reason why no message came back.
	Err error
	// Delivery is the shortest time from sending a message to receiving it. It is valid
	// if there is neither an Alarm nor an Err.
	Delivery time.Duration
}

// Inspect connects like a balancer of the cluster, and sends a few messages to itself, which
// balancers ignore. It leaves no queue behind. It blocks until the messages are back or ctx
// ends, and returns an error only if it can't log in.
func Inspect(ctx context.Context, location, cluster string) (*Inspection, error) {
	t, err := newTransport(location, Options{Cluster: cluster, Node: "(doctor)"})
	if err != nil {
		return nil, err
	}
	ctx, cut := context.WithCancel(ctx) // closes the connections
	defer cut()
	s := &session{t: t}
	defer s.close()
	i := &Inspection{User: t.uri.Username, Vhost: t.uri.Vhost}
	if i.Err = s.open(ctx); i.Err == nil {
		i.Err = s.probe(ctx, i)
	}
	if i.Err != nil && ctx.Err() != nil { // the library only reports a closed connection
		i.Err = t.explain("use RabbitMQ", errors.New("no answer in time"))
	}
	if s.out == nil {
		return nil, i.Err
	}
	i.Product, _ = s.in.conn.Properties["product"].(string)
	i.Version, _ = s.in.conn.Properties["version"].(string)
	return i, nil
}

// probe sends messages through the exchange and directly, and sets Alarm or Delivery.
func (s *session) probe(ctx context.Context, i *Inspection) error {
	t := s.t
	blocked := s.out.conn.NotifyBlocked(make(chan amqp.Blocking, 2)) // an alarm and its end
	for _, to := range []string{"", t.address, "", t.address} {
		began := time.Now()
		if err := t.publish(s.out, message{to: to, kind: checkType, Event: link.Event{Body: []byte(checkType)}}); err != nil {
			return s.out.reason(t, err.Error())
		}
		for back := false; !back; {
			select {
			case d, ok := <-s.deliveries:
				if !ok {
					return s.in.reason(t, "the queue was deleted")
				}
				back = d.ReplyTo == t.address
			case b, ok := <-blocked:
				if !ok {
					return s.out.reason(t, "the connection was closed")
				}
				if b.Active {
					i.Alarm = b.Reason
					return nil
				}
			case err := <-s.out.broken:
				return t.ended(err, "the connection was closed")
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if took := time.Since(began); i.Delivery == 0 || took < i.Delivery {
			i.Delivery = took
		}
	}
	return nil
}
