package amqp

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
	"reparto/internal/core/balance"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// shortenConsumerTimeout makes RabbitMQ take deliveries back after a second.
func (b *broker) shortenConsumerTimeout() {
	const set = `[application:set_env(rabbit, K, V) || {K, V} <- [{consumer_timeout, %d}, {channel_tick_interval, %d}]].`
	b.server.Eval(b.t, fmt.Sprintf(set, 1000, 200))
	b.t.Cleanup(func() { b.server.Eval(b.t, fmt.Sprintf(set, 1800000, 60000)) })
}

// waits waits until the queue has no consumer, and a number of messages that are not delivered.
func (b *broker) waits(messages int) {
	b.t.Helper()
	testkit.Eventually(b.t, fmt.Sprintf("%d messages wait, and there is no consumer", messages), func() bool {
		q, err := b.ch.QueueDeclarePassive(b.queue, true, false, false, false, nil)
		// A quorum queue counts a cancelled consumer for as long as it has messages.
		return err == nil && q.Messages == messages &&
			b.server.Eval(b.t, `lists:sum([N || [{consumer_count, N}] <- rabbit_channel:info_all([consumer_count])]).`) == "0"
	})
}

func TestRun_NoBalancer_TakesNoMessage(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	b.stop()
	m.send(amqp.Publishing{ReplyTo: m.reply})
	log, _ := m.door(b, "echo")
	log.WaitFor(t, `accepts no tasks at the moment`)
	m.waits(1)
	b.start()
	var runs atomic.Int32
	b.work(echo(&runs))
	m.get(m.reply)
}

// A balancer that is full is healthy, and each new consumer would use up another delivery.
func TestRun_BalancerFullBeyondConsumerTimeout_UsesUpOneDelivery(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.shortenConsumerTimeout()
	b := startBalancer(t, balance.Options{MaxDurableTasks: 1})
	if _, err := b.client().Enqueue(t.Context(), client.DurableTask{Function: "echo"}); err != nil {
		t.Fatal(err)
	}
	var refusals atomic.Int32
	m.intercept = func(method string) {
		if strings.HasSuffix(method, "/Enqueue") {
			refusals.Add(1)
		}
	}
	log, _ := m.door(b, "echo")
	log.WaitFor(t, `consuming the queue`)
	const messages = 5
	for range messages {
		m.send(amqp.Publishing{Body: []byte("equal, and without an ID")})
	}
	log.WaitFor(t, `delivery acknowledgement on channel 1 timed out`)
	before := refusals.Load()
	testkit.Eventually(t, "the balancer has refused further attempts", func() bool { return refusals.Load() >= before+3 })
	m.waits(messages)
	var last amqp.Delivery
	for range messages {
		d, ok, err := m.ch.Get(m.queue, false)
		if last = d; !ok || d.Headers["x-delivery-count"] != int64(1) {
			t.Fatalf("got a message with the headers %v, error %v; want one that was delivered once", d.Headers, err)
		}
	}
	if err := last.Nack(true, true); err != nil {
		t.Fatal(err)
	}

	var runs atomic.Int32
	b.work(echo(&runs))
	m.has(0)
	tasks := 0
	for _, err := range b.client().List(t.Context(), client.Filter{}) {
		if tasks++; err != nil {
			t.Fatal(err)
		}
	}
	if tasks != 1+messages {
		t.Errorf("%d messages became %d tasks", messages, tasks-1)
	}
}

func TestRun_BalancerFull_StopsConsumingAndLosesNothing(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{MaxDurableTasks: 20})
	log, _ := m.door(b, "echo")
	const held, later = 30, singly + 50
	for range held {
		m.send(amqp.Publishing{ReplyTo: m.reply})
	}
	log.WaitFor(t, `accepts no tasks at the moment`)
	m.waits(0)
	for range later {
		m.send(amqp.Publishing{ReplyTo: m.reply})
	}
	m.waits(later)
	var runs atomic.Int32
	b.work(echo(&runs))
	for range held + later {
		m.get(m.reply)
	}
	if m.has(0); runs.Load() != held+later {
		t.Errorf("%d messages became %d tasks", held+later, runs.Load())
	}
	log.WaitFor(t, `(?s)accepts tasks again.*consuming the queue`)
	wantOneSession(t, log)
}

func TestRun_QueueAllowsNoGet_IsConsumedAgainAfterAPause(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.queue += ".single"
	m.declare(m.queue+refusedSuffix, nil)
	m.declare(m.queue, amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true})
	b := startBalancer(t, balance.Options{MaxDurableTasks: 1})
	log, _ := m.door(b, "echo")
	m.send(amqp.Publishing{MessageId: "1"})
	m.send(amqp.Publishing{MessageId: "2"})
	log.WaitFor(t, `accepts no tasks at the moment`)
	m.waits(0)
	m.send(amqp.Publishing{MessageId: "3", ReplyTo: m.reply})
	var runs atomic.Int32
	b.work(echo(&runs))
	m.get(m.reply)
}
