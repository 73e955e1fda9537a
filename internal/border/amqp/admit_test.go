package amqp

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
	"reparto/internal/core/balance"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

func (b *balancer) client() *client.Client {
	c := client.New(b.dial())
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

// sendDelivered sends a message that has been delivered before.
func (b *broker) sendDelivered(m amqp.Publishing) {
	b.t.Helper()
	b.send(m)
	testkit.Eventually(b.t, "the message is delivered and given back", func() bool {
		d, ok, err := b.ch.Get(b.queue, false)
		return err == nil && ok && d.Reject(true) == nil
	})
}

// named returns functions that return their own names.
func named(runs *atomic.Int32, names ...string) worker.Handlers {
	h := worker.Handlers{}
	for _, name := range names {
		h[name] = func(context.Context, worker.Task) ([]byte, error) {
			runs.Add(1)
			return []byte(name), nil
		}
	}
	return h
}

func TestRun_Fanout_RunsEachFunctionOnce(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	functions := map[string]string{m.queue: "mail", m.queue + ".2": "audit", m.queue + ".3": "bill"}
	m.declare(m.queue+".2", nil)
	m.declare(m.queue+".3", nil)
	for queue := range functions {
		if err := m.ch.QueueBind(queue, m.queue, "amq.direct", false, nil); err != nil {
			t.Fatal(err)
		}
	}
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(named(&runs, "mail", "audit", "bill"))
	m.options = func(o *Options) { o.Functions, o.Refused = functions, m.queue+refusedSuffix }
	m.door(b, "")
	// round publishes the message, and counts the replies by their body or reason.
	round := func(body string) map[any]int {
		if err := m.ch.PublishWithContext(t.Context(), "amq.direct", m.queue, false, false, amqp.Publishing{MessageId: "order", ReplyTo: m.reply, Body: []byte(body)}); err != nil {
			t.Fatal(err)
		}
		got := map[any]int{}
		for range functions {
			if r := m.get(m.reply); r.CorrelationId != "order" {
				t.Errorf("the correlation is %q", r.CorrelationId)
			} else if reason := r.Headers[reasonHeader]; reason != nil {
				got[reason]++
			} else {
				got[string(r.Body)]++
			}
		}
		return got
	}
	for range 2 {
		if got := round("x"); !maps.Equal(got, map[any]int{"mail": 1, "audit": 1, "bill": 1}) || runs.Load() != 3 {
			t.Errorf("the replies are %v after %d runs", got, runs.Load())
		}
	}
	if got := round("other content"); got["TASK_ID_CONFLICT"] != 3 {
		t.Errorf("the replies to another message with that ID are %v", got)
	}
}

func TestRun_DeliveredAgain_JoinsItsTaskUnderEitherID(t *testing.T) {
	for name, id := range map[string]string{"own": "m", "second": secondID("m", "f")} {
		t.Run(name, func(t *testing.T) {
			m := openBroker(t, servers.SharedRabbitMQ(t))
			b := startBalancer(t, balance.Options{})
			if _, err := b.client().Enqueue(t.Context(), client.DurableTask{Function: "f", ID: id, Payload: []byte("x"), Metadata: map[string]string{"team": "web"}}); err != nil {
				t.Fatal(err)
			}
			m.sendDelivered(amqp.Publishing{MessageId: "m", ReplyTo: m.reply, Body: []byte("x"), Headers: amqp.Table{"team": "web"}})
			var runs atomic.Int32
			b.work(named(&runs, "f"))
			m.door(b, "f")
			if r := m.get(m.reply); r.MessageId != id || runs.Load() != 1 {
				t.Errorf("a reply of the task %s after %d runs", r.MessageId, runs.Load())
			}
		})
	}
}

func TestRun_RejectFailed_MovesMessageAndRunsAgainWhenPublishedAgain(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
		if runs.Add(1) == 1 {
			return nil, errors.New("not yet")
		}
		return []byte("done"), nil
	}})
	m.options = func(o *Options) { o.RejectFailed = true }
	_, stop := m.door(b, "f")
	m.send(amqp.Publishing{MessageId: "m", Body: []byte("x")})
	dead := m.get(m.queue + refusedSuffix)
	stop()

	m.sendDelivered(amqp.Publishing{MessageId: "m", Body: []byte("x")}) // as if the rejection had been lost
	m.door(b, "f")
	if m.get(m.queue + refusedSuffix); runs.Load() != 1 {
		t.Errorf("another delivery led to %d runs", runs.Load())
	}

	for range 2 {
		m.send(amqp.Publishing{MessageId: dead.MessageId, Body: dead.Body, Headers: dead.Headers, ReplyTo: m.reply})
		if r := m.get(m.reply); string(r.Body) != "done" || runs.Load() != 2 {
			t.Errorf("the reply is %s after %d runs", r.Body, runs.Load())
		}
	}
	m.has(0)
	if n := m.count(m.queue + refusedSuffix); n != "0" {
		t.Errorf("%s messages of a task that succeeded were rejected", n)
	}
}

func TestRun_HeadersThatAreNoMetadata_AreLeftOut(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	seen := make(chan map[string]string, 1)
	b.work(worker.Handlers{"f": func(_ context.Context, task worker.Task) ([]byte, error) {
		seen <- maps.Clone(task.Metadata)
		return nil, nil
	}})
	m.door(b, "f")
	m.send(amqp.Publishing{ContentType: "\xff", Headers: amqp.Table{"team": "wéb", "name": "caf\xe9", "\xe9": "a", "": "a", "RPC:Reparto-x": "a"}})
	if got := testkit.Receive(t, "the task", seen); !maps.Equal(got, map[string]string{"team": "wéb"}) {
		t.Errorf("the metadata is %q", got)
	}
}
