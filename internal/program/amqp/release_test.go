package amqp

import (
	"context"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/oldbalancer"
	"reparto/internal/test/testkit/servers"
	"reparto/internal/wire/feature"
	"reparto/repartotest"
	"reparto/worker"
)

func TestAMQP_OldBalancer_KeepsMessagesUntilTheUpgrade(t *testing.T) {
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	ch, queue, replies := open(t, r)
	b := repartotest.Start(t)
	echo := func(_ context.Context, task worker.Task) ([]byte, error) { return task.Payload, nil }
	b.Work(worker.Handlers{"echo": echo}, worker.Options{})
	old := oldbalancer.Start(t, b.Address())
	m := amqp.Publishing{MessageId: "m", ReplyTo: replies, Body: []byte("kept")}
	if err := ch.PublishWithContext(t.Context(), "", queue, false, false, m); err != nil {
		t.Fatal(err)
	}
	answers, err := ch.Consume(replies, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	log, _ := start(t, "--balancer", old.Address, "--rabbitmq", r.URL(""), "--from", queue+"=echo")
	log.WaitFor(t, "messages wait in RabbitMQ.*"+feature.TooOld)
	old.Upgrade()
	if reply := testkit.Receive(t, "the reply", answers); string(reply.Body) != "kept" {
		t.Errorf("the reply is %s", reply.Body)
	}
}
