package amqp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/core/balance"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// balancer is a balancer that can restart. It keeps its durable tasks.
type balancer struct {
	t       *testing.T
	o       dispatch.Options
	address string
	stop    func()
}

func startBalancer(t *testing.T, o balance.Options) *balancer {
	t.Helper()
	b := &balancer{t: t, o: dispatch.Options{Store: memory.New(), Balance: o}, address: testkit.FreePort(t)}
	b.start()
	t.Cleanup(func() { b.stop() })
	return b
}

// start starts the balancer, at its old address if it had one. stop ends it at once.
func (b *balancer) start() {
	b.t.Helper()
	s := grpconly.Start(b.t, b.address, b.o)
	b.address, b.stop = s.Address, s.Stop
}

func (b *balancer) dial(more ...grpc.DialOption) *grpc.ClientConn {
	b.t.Helper()
	return testkit.Dial(b.t, b.address, append(worker.DialOptions(nil), more...)...)
}

// work runs a worker until the test ends.
func (b *balancer) work(h worker.Handlers) {
	conn := b.dial()
	testkit.Background(b.t, func(ctx context.Context) error { return worker.Run(ctx, conn, h, worker.Options{}) })
}

// broker is a connection to RabbitMQ, with the queues of one test.
type broker struct {
	t      *testing.T
	server *servers.RabbitMQ
	ch     *amqp.Channel
	queue  string
	reply  string
	// options changes those of the next door; it may be nil.
	options func(*Options)
	// intercept sees the unary calls of the next door; it may be nil.
	intercept func(method string)
}

// openBroker declares a queue with a dead-letter queue (suffix .dead), and
// queues for refused messages and for replies.
func openBroker(t *testing.T, server *servers.RabbitMQ) *broker {
	t.Helper()
	b := &broker{t: t, server: server, queue: strings.ToLower(t.Name()), reply: strings.ToLower(t.Name()) + ".replies"}
	b.connect()
	server.Eval(t, "application:set_env(rabbit, quorum_tick_interval, 100).") // the age of counts
	b.declare(b.queue+".dead", nil)
	b.declare(b.queue+refusedSuffix, nil)
	b.declare(b.reply, nil)
	b.declare(b.queue, amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": b.queue + ".dead"})
	return b
}

func (b *broker) connect() {
	b.t.Helper()
	conn, err := amqp.Dial(b.server.URL(""))
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = conn.Close() })
	if b.ch, err = conn.Channel(); err != nil {
		b.t.Fatal(err)
	}
}

func (b *broker) declare(name string, args amqp.Table) {
	b.t.Helper()
	_, err := b.ch.QueueDeclare(name, true, false, false, false, args)
	if e, ok := errors.AsType[*amqp.Error](err); ok && e.Code == amqp.InternalError { // RabbitMQ's own, on a busy machine
		b.connect()
		_, err = b.ch.QueueDeclare(name, true, false, false, false, args)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *broker) send(m amqp.Publishing) {
	b.t.Helper()
	m.DeliveryMode = amqp.Persistent
	if err := b.ch.PublishWithContext(b.t.Context(), "", b.queue, false, false, m); err != nil {
		b.t.Fatal(err)
	}
}

// get waits for a message in a queue and takes it.
func (b *broker) get(queue string) (d amqp.Delivery) {
	b.t.Helper()
	testkit.Eventually(b.t, "a message is in "+queue, func() bool {
		got, ok, err := b.ch.Get(queue, true)
		if err != nil {
			b.t.Fatal(err)
		}
		d = got
		return ok
	})
	return d
}

// count returns how many messages a queue has, delivered or not.
func (b *broker) count(queue string) string {
	b.t.Helper()
	return b.server.Eval(b.t, fmt.Sprintf(`{ok, Q} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<%q>>)),
		[{messages, N}] = rabbit_amqqueue:info(Q, [messages]), N.`, queue))
}

// has waits until a number of messages are not acknowledged.
func (b *broker) has(messages int) {
	b.t.Helper()
	testkit.Eventually(b.t, fmt.Sprintf("%d messages are not acknowledged", messages), func() bool {
		return b.count(b.queue) == fmt.Sprint(messages)
	})
}

// door runs Run until the test ends, or until stop is called.
func (b *broker) door(to *balancer, function string) (log *testkit.Output, stop func()) {
	b.t.Helper()
	log = new(testkit.Output)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	intercept := b.intercept
	c := client.New(to.dial(grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
		if intercept != nil {
			intercept(method)
		}
		return invoke(ctx, method, req, resp, conn, o...)
	})), client.WithConnectTimeout(time.Second))
	o := Options{URL: b.server.URL(""), Functions: map[string]string{b.queue: function}, Prefetch: 100, Log: log.Logger(slog.LevelDebug)}
	if b.options != nil {
		b.options(&o)
	}
	go func() {
		defer close(done)
		defer c.Close()
		if err := Run(ctx, c, o); err != nil {
			o.Log.Error("Run has ended", "error", err)
		}
	}()
	stop = func() { cancel(); testkit.Receive(b.t, "Run returns", done) }
	b.t.Cleanup(func() {
		stop()
		if b.t.Failed() {
			b.t.Logf("the log is:\n%s", log)
		}
	})
	return log, stop
}

// echo is a worker's function that returns its input, and counts its runs.
func echo(runs *atomic.Int32) worker.Handlers {
	return worker.Handlers{"echo": func(_ context.Context, t worker.Task) ([]byte, error) {
		runs.Add(1)
		if string(t.Payload) == "fail" {
			return nil, worker.Fail("BAD_ORDER", errors.New("no such article"))
		}
		return t.Payload, nil
	}}
}

func TestRun_ReplyTo_GetsOutcome(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	m.door(b, "echo")
	m.send(amqp.Publishing{MessageId: "m1", CorrelationId: "c1", ReplyTo: m.reply, Body: []byte("\x00binary")})
	if r := m.get(m.reply); string(r.Body) != "\x00binary" || r.CorrelationId != "c1" || r.MessageId != "m1" || r.Headers["reparto-state"] != "SUCCEEDED" {
		t.Errorf("the reply is %q, correlation %q, ID %q, headers %v", r.Body, r.CorrelationId, r.MessageId, r.Headers)
	}
	m.send(amqp.Publishing{MessageId: "m2", ReplyTo: m.reply, Body: []byte("fail")})
	r := m.get(m.reply)
	var f map[string]string
	if err := json.Unmarshal(r.Body, &f); err != nil || f["state"] != "FAILED" || f["reason"] != "BAD_ORDER" || f["message"] != "no such article" || f["task_id"] != "m2" {
		t.Errorf("the reply to a failed task is %s, %v", r.Body, err)
	}
	if r.CorrelationId != "m2" || r.Headers["reparto-state"] != "FAILED" || r.Headers["reparto-reason"] != "BAD_ORDER" {
		t.Errorf("the reply to a failed task has the correlation %q, headers %v", r.CorrelationId, r.Headers)
	}
	m.has(0)
}

// Neither message may be taken for a repetition of the other.
func TestRun_EqualMessagesWithoutID_RunBoth(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	m.door(b, "echo")
	for range 2 {
		m.send(amqp.Publishing{Body: []byte("report")})
	}
	testkit.Eventually(t, "both tasks have run", func() bool { return runs.Load() == 2 })
	m.has(0)
}

func TestRun_RefusedForGood_IsDeadLetteredWithReply(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.server.DeleteQueue(t, m.queue+refusedSuffix)
	m.options = func(o *Options) { o.Refused = DeadLetter }
	b := startBalancer(t, balance.Options{})
	b.o.MaxPayload = 1000
	b.stop()
	b.start()
	var runs atomic.Int32
	b.work(echo(&runs))
	log, _ := m.door(b, "echo")
	m.send(amqp.Publishing{MessageId: "large", ReplyTo: m.reply, Body: make([]byte, 1001)})
	m.send(amqp.Publishing{MessageId: "huge", Body: make([]byte, 10<<20)}) // gRPC refuses it by itself
	m.send(amqp.Publishing{MessageId: "good", ReplyTo: m.reply, Body: []byte("x")})
	replies := map[string]any{}
	for range 2 {
		r := m.get(m.reply)
		replies[r.MessageId] = r.Headers["reparto-reason"]
	}
	if reason, found := replies["good"]; !found || reason != nil || replies["large"] != "PAYLOAD_TOO_LARGE" {
		t.Errorf("the reasons in the replies are %v", replies)
	}
	dead := map[string]bool{}
	for range 2 {
		dead[m.get(m.queue+".dead").MessageId] = true
	}
	if !dead["large"] || !dead["huge"] {
		t.Errorf("dead-lettered are %v", dead)
	}
	m.has(0)
	log.WaitFor(t, `refuses a message for good.*message_id=large reason=PAYLOAD_TOO_LARGE`)
}

func TestRun_QueueFull_MessagesWait(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{MaxDurableTasks: 2})
	log, _ := m.door(b, "echo")
	for i := range 10 {
		m.send(amqp.Publishing{MessageId: fmt.Sprint(i), ReplyTo: m.reply, Body: []byte("x")})
	}
	log.WaitFor(t, `accepts no tasks at the moment`)
	m.has(10)
	var runs atomic.Int32
	b.work(echo(&runs))
	for range 10 {
		m.get(m.reply)
	}
	m.has(0)
	if runs.Load() != 10 {
		t.Errorf("%d tasks have run, want 10", runs.Load())
	}
	log.WaitFor(t, `accepts tasks again`)
}

func TestRun_BalancerRestarts_RepliesOnce(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	m.door(b, "echo")
	m.send(amqp.Publishing{MessageId: "before", ReplyTo: m.reply, Body: []byte("x")})
	c := client.New(b.dial())
	defer c.Close()
	testkit.Eventually(t, "the balancer has the task", func() bool {
		_, err := c.Get(t.Context(), "before")
		return err == nil
	})
	b.stop()
	m.send(amqp.Publishing{MessageId: "meanwhile", ReplyTo: m.reply, Body: []byte("x")})
	b.start()
	var runs atomic.Int32
	b.work(echo(&runs))
	got := map[string]bool{m.get(m.reply).MessageId: true, m.get(m.reply).MessageId: true}
	if !got["before"] || !got["meanwhile"] || runs.Load() != 2 {
		t.Errorf("replies to %v after %d runs", got, runs.Load())
	}
	m.has(0)
}

func TestRun_RabbitMQRestarts_GoesOn(t *testing.T) {
	testkit.Long(t)
	server := servers.SharedRabbitMQ(t)
	m := openBroker(t, server)
	b := startBalancer(t, balance.Options{})
	log, _ := m.door(b, "echo")
	c := client.New(b.dial())
	defer c.Close()
	m.send(amqp.Publishing{MessageId: "m", ReplyTo: m.reply, Body: []byte("x")})
	testkit.Eventually(t, "the balancer has the task", func() bool {
		_, err := c.Get(t.Context(), "m")
		return err == nil
	})
	testkit.Scale(server.StopApp, server.Stop)(t) // after a crash, RabbitMQ 3.10 finds no leader for a quorum queue that is a second old
	log.WaitFor(t, `the queue can't be read; trying again`)
	server.Start(t)
	m.connect()
	var runs atomic.Int32
	b.work(echo(&runs))
	if r := m.get(m.reply); r.MessageId != "m" || runs.Load() != 1 {
		t.Errorf("a reply to %s after %d runs", r.MessageId, runs.Load())
	}
	m.has(0)
}

func TestRun_RabbitMQHangs_ReturnsOrTriesAgain(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	log, stop := m.door(b, "echo")
	log.WaitFor(t, `consuming the queue`)
	m.server.Freeze(t)
	thaw := sync.OnceFunc(func() { m.server.Thaw(t) })
	defer thaw()
	stop()
	log, _ = m.door(b, "echo")
	if testkit.Scale(false, true) {
		log.WaitFor(t, `trying again.*error="RabbitMQ has not answered within 15s"`)
	}
	thaw()
	log.WaitFor(t, `consuming the queue`)
}

// The client may have gone. That must not keep its message in the queue.
func TestRun_ReplyQueueMissing_DropsReply(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	log, _ := m.door(b, "echo")
	m.send(amqp.Publishing{MessageId: "m", ReplyTo: "nobody", Body: []byte("x")})
	log.WaitFor(t, `a reply was dropped.*reply_to=nobody task_id=m`)
	m.has(0)
}

func TestRun_QueueDeleted_ReadsItOnceItExistsAgain(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	b.work(echo(&runs))
	log, _ := m.door(b, "echo")
	log.WaitFor(t, `consuming the queue`)
	m.server.DeleteQueue(t, m.queue)
	log.WaitFor(t, `error="the queue was deleted"`)
	log.WaitFor(t, `error="consume the queue: NOT_FOUND`)
	m.declare(m.queue, nil)
	m.send(amqp.Publishing{ReplyTo: m.reply, Body: []byte("x")})
	m.get(m.reply)
}

// RabbitMQ takes a message back that is not acknowledged for long, 30 minutes by default.
func TestRun_TaskOutlastsConsumerTimeout_RunsOnce(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	m.shortenConsumerTimeout()
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	finish := make(chan struct{})
	b.work(worker.Handlers{"slow": func(ctx context.Context, task worker.Task) ([]byte, error) {
		runs.Add(1)
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return task.Payload, nil
	}})
	log, _ := m.door(b, "slow")
	m.send(amqp.Publishing{MessageId: "m", ReplyTo: m.reply, Body: []byte("x")})
	log.WaitFor(t, `trying again" .*error="use RabbitMQ: PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out`)
	close(finish)
	if r := m.get(m.reply); string(r.Body) != "x" || runs.Load() != 1 {
		t.Errorf("the reply is %q after %d runs", r.Body, runs.Load())
	}
	m.has(0)
}

// RabbitMQ accepts no replies while its memory is full. Messages without reply_to go on.
func TestRun_RabbitMQIsFull_ReplyWaits(t *testing.T) {
	m := openBroker(t, servers.SharedRabbitMQ(t))
	b := startBalancer(t, balance.Options{})
	var runs atomic.Int32
	finish := make(chan struct{})
	b.work(worker.Handlers{"slow": func(ctx context.Context, task worker.Task) ([]byte, error) {
		runs.Add(1)
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return task.Payload, nil
	}})
	log, _ := m.door(b, "slow")
	m.send(amqp.Publishing{MessageId: "replied", ReplyTo: m.reply, Body: []byte("x")})
	m.send(amqp.Publishing{MessageId: "silent", Body: []byte("x")})
	testkit.Eventually(t, "both tasks run", func() bool { return runs.Load() == 2 })
	m.server.FillMemory(t, true)
	testkit.Eventually(t, "RabbitMQ's memory is full", func() bool { return m.server.Eval(t, "rabbit_alarm:get_alarms().") != "[]" })
	close(finish)
	m.has(1)
	if n := m.count(m.reply); n != "0" {
		t.Errorf("the queue for replies has %s messages", n)
	}
	m.server.FillMemory(t, false)
	if r := m.get(m.reply); r.MessageId != "replied" || runs.Load() != 2 {
		t.Errorf("the reply is to %q after %d runs", r.MessageId, runs.Load())
	}
	m.has(0)
	if strings.Contains(log.String(), "level=WARN") {
		t.Errorf("the session did not survive:\n%s", log)
	}
}
