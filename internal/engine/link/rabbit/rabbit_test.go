package rabbit

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"

	"reparto/internal/engine/link"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open opens a Transport, which the test closes at its end.
func open(t *testing.T, location, cluster string) *Transport {
	t.Helper()
	x, err := Open(location, Options{Cluster: cluster, Node: "test"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(x.Close)
	return x
}

// next returns the next event, within a minute.
func next(t *testing.T, x *Transport) link.Event {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	e, err := x.Receive(ctx)
	if err != nil {
		t.Fatalf("no event: %v; state: %v", err, x.Err())
	}
	return e
}

// expectUp waits until messages pass.
func expectUp(t *testing.T, all ...*Transport) {
	t.Helper()
	for _, x := range all {
		for !next(t, x).Up {
		}
	}
}

// expectDown waits until no messages pass, for a reason that contains a text.
func expectDown(t *testing.T, x *Transport, reason string) {
	t.Helper()
	for !next(t, x).Down {
	}
	expectErr(t, x, reason)
}

func expectErr(t *testing.T, x *Transport, reason string) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("the reason is: %v", x.Err())
		}
	}()
	testkit.Eventually(t, fmt.Sprintf("%q as the reason", reason), func() bool {
		err := x.Err()
		return err != nil && strings.Contains(err.Error(), reason)
	})
}

// expectPass sends a message from a to b, which must arrive next.
func expectPass(t *testing.T, a, b *Transport, text string) {
	t.Helper()
	if err := a.Send(b.Self(), []byte(text)); err != nil {
		t.Fatal(err)
	}
	if e := next(t, b); string(e.Body) != text || e.From != a.Self() {
		t.Fatalf("got %+v, want %s from %s", e, text, a.Self())
	}
}

func TestTransport_ThreeBalancers_ExchangeMessagesInOrder(t *testing.T) {
	url := servers.SharedRabbitMQ(t).URL("")
	a, b, c, other := open(t, url, "one"), open(t, url, "one"), open(t, url, "one"), open(t, url, "two")
	expectUp(t, a, b, c, other)
	for i := range 500 {
		to := b.Self()
		if i%5 == 0 {
			to = ""
		}
		if err := a.Send(to, fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 500 {
		if e := next(t, b); string(e.Body) != fmt.Sprint(i) || e.From != a.Self() {
			t.Fatalf("b received %q from %s, want %d from %s", e.Body, e.From, i, a.Self())
		}
		if i%5 == 0 {
			for _, x := range []*Transport{a, c} {
				if e := next(t, x); string(e.Body) != fmt.Sprint(i) {
					t.Fatalf("received %q, want %d, which was sent to all", e.Body, i)
				}
			}
		}
	}
	large := bytes.Repeat([]byte("0123456789abcdef"), MaxPayload/16)
	expectPass(t, c, a, string(large))
	expectPass(t, other, other, "own") // and nothing of the other cluster before it
}

// TestTransport_BufferReused_SendsWhatItHeld covers messages that Send writes itself, and
// those that wait.
func TestTransport_BufferReused_SendsWhatItHeld(t *testing.T) {
	x := open(t, servers.SharedRabbitMQ(t).URL(""), "reused")
	expectUp(t, x)
	sizes := []int{maxDirect, maxDirect + 1, 1}
	for _, size := range sizes {
		body := bytes.Repeat([]byte("x"), size)
		if err := x.Send(x.Self(), body); err != nil {
			t.Fatal(err)
		}
		clear(body)
	}
	for _, size := range sizes {
		if e := next(t, x); string(e.Body) != strings.Repeat("x", size) {
			t.Errorf("a message of %d bytes has changed", size)
		}
	}
}

func TestTransport_Closed_SendsLastMessagesAndDeletesQueue(t *testing.T) {
	url := servers.SharedRabbitMQ(t).URL("")
	a := open(t, url, "close")
	b, err := Open(url, Options{Cluster: "close"})
	if err != nil {
		t.Fatal(err)
	}
	expectUp(t, a, b)
	for i := range 1000 {
		if err := b.Send(a.Self(), fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	b.Close()
	for i := range 1000 {
		if e := next(t, a); string(e.Body) != fmt.Sprint(i) {
			t.Fatalf("received %+v, want %d", e, i)
		}
	}
	if err := b.Send(a.Self(), nil); err == nil {
		t.Error("a closed transport sends")
	}
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclarePassive(b.Self(), false, true, true, false, nil); err == nil || !strings.Contains(err.Error(), "NOT_FOUND") {
		t.Errorf("the queue of a closed balancer: %v, want NOT_FOUND", err)
	}
}

func TestTransport_WriterSeesCloseBeforeLastMessages_SendsThem(t *testing.T) {
	url := servers.SharedRabbitMQ(t).URL("")
	a := open(t, url, "last")
	b, err := Open(url, Options{Cluster: "last"})
	if err != nil {
		t.Fatal(err)
	}
	expectUp(t, a, b)

	// The messages wake no writer, as if the writer's select had them and the close to choose from.
	bodies := []string{"first", "second", "last"}
	b.out.mu.Lock()
	for _, body := range bodies {
		m := message{to: a.Self(), Event: link.Event{Body: []byte(body)}}
		b.out.items = append(b.out.items, sized[message]{item: m})
	}
	b.out.mu.Unlock()
	b.Close()

	for _, body := range bodies {
		if e := next(t, a); string(e.Body) != body {
			t.Fatalf("received %+v, want %s", e, body)
		}
	}
}

// TestTransport_Refused_SaysWhyAndConnectsLater covers what administrators forget.
func TestTransport_Refused_SaysWhyAndConnectsLater(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := servers.SharedRabbitMQ(t)
	const ours = `^reparto\.`
	forget := func() {
		r.Eval(t, `catch rabbit_vhost:delete(<<"absent">>, <<"test">>), catch rabbit_auth_backend_internal:delete_user(<<"nobody">>, <<"test">>).`)
	}
	forget()
	t.Cleanup(forget)
	for _, c := range []struct {
		name, location, reason string
		remedy                 func()
	}{
		{"vhost", r.URL("absent"), "vhost absent not found", func() {
			r.Eval(t, `rabbit_vhost:add(<<"absent">>, <<"test">>), rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<"absent">>, <<".*">>, <<".*">>, <<".*">>, <<"test">>).`)
		}},
		{"user", r.URLFor("nobody:secret", ""), "username or password not allowed", func() { r.AddUser(t, "nobody", "secret", ours, ".*", ours) }},
		{"configure", r.URLFor("idle:secret", ""), "access to exchange", func() { r.AddUser(t, "idle", "secret", ours, ".*", ours) }},
		{"write", r.URLFor("mute:secret", ""), "ACCESS_REFUSED", func() { r.AddUser(t, "mute", "secret", ours, `^(reparto\..*|amq\.default)$`, ours) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r.AddUser(t, "idle", "secret", "^$", "^$", "^$")
			r.AddUser(t, "mute", "secret", ours, ours, ours)
			expectRefused(t, c.location, c.reason)
			log := &testkit.Output{}
			x, err := Open(c.location, Options{Cluster: "refused", Log: log.Logger(slog.LevelInfo)})
			if err != nil {
				t.Fatal(err)
			}
			defer x.Close()
			expectErr(t, x, c.reason)
			if err := x.Send("", nil); err == nil || !strings.Contains(err.Error(), c.reason) {
				t.Errorf("Send returns %v, want the reason %q", err, c.reason)
			}
			c.remedy()
			if e := next(t, x); !e.Up {
				t.Errorf("the first event is %+v, want Up", e)
			}
			if text := log.String(); strings.Contains(text, "secret") || strings.Count(text, c.reason) != 1 {
				t.Errorf("the log must have the reason once, and no password:\n%s", text)
			}
		})
	}
}

func TestTransport_PasswordChanged_WorksUntilConnectionEnds(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := servers.SharedRabbitMQ(t)
	r.AddUser(t, "changed", "old", ".*", ".*", ".*")
	relay := servers.NewRelay(t, "127.0.0.1:"+r.Port)
	x := open(t, "amqp://changed:old@"+relay.Address, "password")
	expectUp(t, x)
	r.AddUser(t, "changed", "new", ".*", ".*", ".*")
	expectPass(t, x, x, "still")
	relay.Set(servers.Cut)
	expectDown(t, x, "")
	relay.Set(servers.None)
	expectErr(t, x, "username or password not allowed")
	r.AddUser(t, "changed", "old", ".*", ".*", ".*")
	expectUp(t, x)
}

func TestTransport_QueueDeleted_MakesItAgain(t *testing.T) {
	t.Parallel()
	r := servers.SharedRabbitMQ(t)
	a, b := open(t, r.URL(""), "deleted"), open(t, r.URL(""), "deleted")
	expectUp(t, a, b)
	r.DeleteQueue(t, b.Self())
	expectDown(t, b, "queue was deleted")
	expectUp(t, b)
	expectPass(t, a, b, "again")
}

func TestTransport_MemoryFull_ReportsItAndResumes(t *testing.T) {
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	a, b := open(t, r.URL(""), "memory"), open(t, r.URL(""), "memory")
	expectUp(t, a, b)
	t.Cleanup(func() { r.FillMemory(t, false) })
	r.FillMemory(t, true)
	expectDown(t, a, "accepts no messages")
	if i := inspect(t, r.URL(""), t.Name()); !strings.Contains(i.Alarm, "memory") {
		t.Errorf("Inspect finds no alarm: %+v", i)
	}
	if err := a.Send(b.Self(), []byte("lost")); err == nil {
		t.Error("Send returns no error although RabbitMQ accepts no messages")
	}
	r.FillMemory(t, false)
	expectUp(t, a)
	expectUp(t, b)
	expectPass(t, a, b, "again")
}

// TestTransport_OtherProgram_IsNoSender: Link ignores messages without a sender.
func TestTransport_OtherProgram_IsNoSender(t *testing.T) {
	url := servers.SharedRabbitMQ(t).URL("")
	x := open(t, url, "other")
	expectUp(t, x)
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []amqp.Publishing{{}, {Body: []byte("text"), ReplyTo: "elsewhere"}, {Type: checkType, Body: []byte("text")}, {Body: []byte("last")}} {
		if err := ch.PublishWithContext(t.Context(), "", x.Self(), false, false, m); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"", "text", "last"} {
		if e := next(t, x); e.From != "" || e.Body == nil || string(e.Body) != want {
			t.Errorf("received %+v, want %q without a sender", e, want)
		}
	}
}

func TestTransport_NetworkFails_ConnectsAgain(t *testing.T) {
	t.Parallel()
	r := servers.SharedRabbitMQ(t)
	relay := servers.NewRelay(t, "127.0.0.1:"+r.Port)
	a, b := open(t, r.URL(""), "network"), open(t, "amqp://"+relay.Address, "network")
	expectUp(t, a, b)
	// A silent connection counts as broken after 15 s.
	for _, f := range testkit.Scale([]servers.Fault{servers.Cut}, []servers.Fault{servers.Cut, servers.Hang}) {
		relay.Set(f)
		expectDown(t, b, "")
		relay.Set(servers.None)
		expectUp(t, b)
		expectPass(t, a, b, "again")
		expectPass(t, b, a, "again")
	}
}

func TestOpen_InvalidURL_ErrorHidesPassword(t *testing.T) {
	for _, location := range []string{"amqp://u:secret@host:port", "http://u:secret@host", "amqp://u:secret @host", "amqp://u:secret%zz@host", "amqp://u:secret@host?heartbeat=x"} {
		if err := Check(location); err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "amqp://") {
			t.Errorf("%s: error %v", location, err)
		}
	}
}
