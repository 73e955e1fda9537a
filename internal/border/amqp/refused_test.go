package amqp

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/core/balance"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// tooLarge is a body that every balancer of these tests refuses.
var tooLarge = make([]byte, 1001)

// startStrictBalancer starts a balancer that refuses tooLarge, with a worker for "echo".
func startStrictBalancer(t *testing.T, runs *atomic.Int32) *balancer {
	b := startBalancer(t, balance.Options{})
	b.o.MaxPayload = len(tooLarge) - 1
	b.stop()
	b.start()
	b.work(echo(runs))
	return b
}

func TestRun_Refused_MovesWithItsPropertiesAndTheReason(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.server.AddUser(t, "mover", "secret", "^$", `^amq\.default$`, "^"+m.queue+"$")
	m.options = func(o *Options) { o.URL = m.server.URLFor("mover:secret", "") }
	m.door(startStrictBalancer(t, new(atomic.Int32)), "echo")
	sent := amqp.Publishing{
		Headers: amqp.Table{"shop": "7", "n": int32(2), "CC": []any{m.reply}}, ContentType: "text/csv",
		ContentEncoding: "identity", Priority: 3, CorrelationId: "c", MessageId: "m", Timestamp: time.Unix(1e9, 0),
		Type: "order", AppId: "shop", UserId: "guest", Expiration: "600000", Body: tooLarge,
	}
	m.send(sent)
	got := m.get(m.queue + refusedSuffix)
	properties := fmt.Sprintln(got.ContentType, got.ContentEncoding, got.DeliveryMode, got.Priority, got.CorrelationId,
		got.MessageId, got.Timestamp.Unix(), got.Type, got.AppId, len(got.Body), got.Expiration+got.UserId == "")
	if properties != "text/csv identity 2 3 c m 1000000000 order shop 1001 true\n" {
		t.Errorf("the copy has the properties %s", properties)
	}
	for name, want := range map[string]any{
		"shop": "7", "n": int32(2), "x-reparto-state": "REFUSED", "x-reparto-reason": "PAYLOAD_TOO_LARGE",
		"x-reparto-queue": m.queue, "x-reparto-task-id": "m", "x-reparto-user-id": "guest",
		"x-reparto-expiration": "600000", "x-reparto-cc": []any{m.reply},
	} {
		if !reflect.DeepEqual(got.Headers[name], want) {
			t.Errorf("the header %s is %v, want %v", name, got.Headers[name], want)
		}
	}
	m.has(0)
	if cc, dead := m.count(m.reply), m.count(m.queue+".dead"); cc != "1" || dead != "0" {
		t.Errorf("the queue of CC has %s messages, and the dead-letter queue %s", cc, dead)
	}
}

func TestRun_RefusedWithTheLargestHeaders_Moves(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.door(startStrictBalancer(t, new(atomic.Int32)), "echo")
	const frameMax = 128 << 10
	m.send(amqp.Publishing{MessageId: "m", Headers: amqp.Table{"long": strings.Repeat("x", frameMax-100)}})
	if got := m.get(m.queue + refusedSuffix); got.MessageId != "m" {
		t.Errorf("got the message %q", got.MessageId)
	}
	m.has(0)
}

func TestRun_RefusedQueueUnusableAtTheStart_EndsAndTakesNoMessage(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	var runs atomic.Int32
	b := startStrictBalancer(t, &runs)
	m.send(amqp.Publishing{Body: []byte("x")})
	m.server.AddUser(t, "only-reads", "secret", "^$", "^$", ".*")
	for problem, options := range map[string]func(*Options){
		"does not exist":  func(o *Options) { o.Refused = "nowhere" },
		"is not writable": func(o *Options) { o.URL = m.server.URLFor("only-reads:secret", "") },
	} {
		m.options = options
		log, _ := m.door(b, "echo")
		log.WaitFor(t, `Run has ended.*`+problem+`.*--refused dead-letter`)
	}
	if m.has(1); runs.Load() != 0 || m.count(m.queue+refusedSuffix) != "0" {
		t.Errorf("%d tasks have run, or the check has left a message", runs.Load())
	}
}

func TestRun_NeitherQueueIsDeclaredYet_WaitsForThem(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.queue += ".later"
	log, _ := m.door(startStrictBalancer(t, new(atomic.Int32)), "echo")
	log.WaitFor(t, `trying again.*NOT_FOUND`)
	m.declare(m.queue+refusedSuffix, nil)
	m.declare(m.queue, nil)
	m.send(amqp.Publishing{ReplyTo: m.reply})
	m.get(m.reply)
}

func TestRun_RabbitMQIsFullAtTheStart_Consumes(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.send(amqp.Publishing{})
	m.has(1)
	m.server.FillMemory(t, true)
	defer m.server.FillMemory(t, false)
	testkit.Eventually(t, "the alarm is on", func() bool { return m.server.Eval(t, "rabbit_alarm:get_alarms().") != "[]" })
	var runs atomic.Int32
	m.door(startStrictBalancer(t, &runs), "echo")
	testkit.Eventually(t, "the task has run", func() bool { return runs.Load() == 1 })
}

func TestRun_RefusedQueueGoneOrFullLater_OthersRunAndNoneIsLost(t *testing.T) {
	const room = 3
	for name, isFull := range map[string]bool{"gone": false, "full": true} {
		t.Run(name, func(t *testing.T) {
			m := openBroker(t, servers.SharedRabbitMQ(t))
			m.options = func(o *Options) { o.Prefetch, o.RejectFailed = 2, true }
			var runs atomic.Int32
			log, _ := m.door(startStrictBalancer(t, &runs), "echo")
			log.WaitFor(t, `consuming the queue`)
			refused := m.queue + refusedSuffix
			m.server.DeleteQueue(t, refused)
			if isFull {
				m.declare(refused, amqp.Table{"x-max-length": int32(room), "x-overflow": "reject-publish"})
				defer m.server.DeleteQueue(t, refused) // a repeat of the test declares it without arguments
				for range room {
					if err := m.ch.PublishWithContext(t.Context(), "", refused, false, false, amqp.Publishing{}); err != nil {
						t.Fatal(err)
					}
				}
			}
			m.send(amqp.Publishing{MessageId: "large-1", Body: tooLarge})
			m.send(amqp.Publishing{MessageId: "large-2", Body: tooLarge})
			m.send(amqp.Publishing{MessageId: "failed", Body: []byte("fail")})
			m.send(amqp.Publishing{MessageId: "good", ReplyTo: m.reply})
			m.get(m.reply)
			log.WaitFor(t, `refused messages can't be moved`)
			// The full queue must not be deleted: RabbitMQ would confirm a message that is on its way there.
			if isFull {
				for range room {
					m.get(refused)
				}
			} else {
				m.declare(refused, nil)
			}
			reasons := map[string]any{}
			for range 3 {
				got := m.get(refused)
				reasons[got.MessageId] = fmt.Sprint(got.Headers["x-reparto-reason"], got.Headers[waitingHeader])
			}
			const want = "map[failed:BAD_ORDER<nil> large-1:PAYLOAD_TOO_LARGE<nil> large-2:PAYLOAD_TOO_LARGE<nil>]"
			if m.has(0); fmt.Sprint(reasons) != want || runs.Load() != 2 || m.count(refused) != "0" {
				t.Errorf("after %d runs, the moved messages are %v", runs.Load(), reasons)
			}
		})
	}
}
