package amqp

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/core/balance"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

func wantOneSession(t *testing.T, log *testkit.Output) {
	t.Helper()
	if strings.Contains(log.String(), "the queue can't be read") {
		t.Error("the consumer did not survive")
	}
}

func TestRun_NoRightToReply_RejectsEachMessageAfterOneRun(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.server.AddUser(t, "reader", "secret", "^$", "^$", ".*")
	m.options = func(o *Options) { o.URL, o.Refused = m.server.URLFor("reader:secret", ""), DeadLetter }
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	log, _ := m.door(b, "echo")
	for range 5 {
		m.send(amqp.Publishing{ReplyTo: m.reply, Body: []byte("x")})
	}
	for range 5 {
		m.get(m.queue + ".dead")
	}
	if m.has(0); runs.Load() != 5 {
		t.Errorf("5 messages became %d tasks", runs.Load())
	}
	log.WaitFor(t, `RabbitMQ refuses a reply.*ACCESS_REFUSED`)
	wantOneSession(t, log)
}

func TestRun_ResultTooLargeForRabbitMQ_AffectsOnlyItsReply(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	// RabbitMQ 3 reads the first setting for a new channel, and RabbitMQ 4 the second.
	const set = `application:set_env(rabbit, max_message_size, %[1]d), persistent_term:put(max_message_size, %[1]d).`
	m.server.Eval(t, fmt.Sprintf(set, 10000))
	t.Cleanup(func() { m.server.Eval(t, fmt.Sprintf(set, 16<<20)) })
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(worker.Handlers{"f": func(_ context.Context, task worker.Task) ([]byte, error) {
		runs.Add(1)
		return make([]byte, 1+20000*len(task.Payload)), nil
	}})
	const messages = 40
	want := map[string]any{}
	for i := range messages {
		p := amqp.Publishing{CorrelationId: fmt.Sprint(i), ReplyTo: m.reply}
		if want[p.CorrelationId] = nil; i%10 == 3 {
			p.Body, want[p.CorrelationId] = []byte("x"), "RESULT_TOO_LARGE"
		}
		m.send(p)
	}
	log, _ := m.door(b, "f")
	for got := map[string]bool{}; len(got) < messages; {
		r := m.get(m.reply)
		if got[r.CorrelationId] = true; r.Headers[reasonHeader] != want[r.CorrelationId] {
			t.Errorf("the reply to %s has the headers %v", r.CorrelationId, r.Headers)
		}
	}
	if m.has(0); runs.Load() != messages || m.count(m.queue+refusedSuffix) != "0" {
		t.Errorf("%d runs, %s rejections", runs.Load(), m.count(m.queue+refusedSuffix))
	}
	wantOneSession(t, log)
}

func TestRun_ConnectionForRepliesClosed_OnlyItIsOpenedAgain(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	log, _ := m.door(b, "echo")
	m.send(amqp.Publishing{ReplyTo: m.reply})
	m.get(m.reply)
	m.has(0)
	closed := m.server.Eval(t, fmt.Sprintf(`length([rabbit_networking:close_connection(P, "test") || P <- rabbit_networking:local_connections(),
		{client_properties, Properties} <- rabbit_reader:info(P, [client_properties]),
		lists:member({<<"connection_name">>, longstr, <<"reparto-amqp replies to %s">>}, Properties)]).`, m.queue))
	if closed != "1" {
		t.Fatalf("%s connections were closed", closed)
	}
	m.send(amqp.Publishing{ReplyTo: m.reply})
	m.get(m.reply)
	wantOneSession(t, log)
}

func TestRun_DirectReplyTo_IsDeliveredWithoutAWarning(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	log, stop := m.door(b, "echo")
	answers, err := m.ch.Consume(directReply, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	m.send(amqp.Publishing{ReplyTo: directReply, Body: []byte("x")})
	if r := testkit.Receive(t, "the reply", answers); string(r.Body) != "x" {
		t.Errorf("the reply is %q", r.Body)
	}
	m.has(0)
	if stop(); strings.Contains(log.String(), "level=WARN") {
		t.Error("the log has a warning")
	}
}
