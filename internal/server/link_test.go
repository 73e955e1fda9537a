package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

func linkBalancer(t testing.TB, name string, l Link) *linked {
	t.Helper()
	return namedBalancer(t, name, Options{Link: l})
}

// submit submits tasks, and returns a function that waits until all have succeeded.
func (b *linked) submit(function string, n int) (succeeded func()) {
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			if out, err := b.Submit(b.t.Context(), client.Task{Function: function, Payload: []byte("x"), Timeout: 3 * time.Minute}); err != nil || string(out.Result) != "done" {
				b.t.Errorf("a task of %s got %q, %v; want done", function, out.Result, err)
			}
		})
	}
	return all.Wait
}

// meet waits until the balancer can hand over tasks of a function.
func (b *linked) meet(function string) {
	b.t.Helper()
	testkit.Eventually(b.t, "another balancer offers "+function, func() bool {
		for _, p := range b.s.link.Peers() {
			if p.Connected && p.Free[function] > 0 {
				return true
			}
		}
		return false
	})
}

// gate is a handler that ends its tasks once it is open. It counts them.
type gate struct {
	open            chan struct{}
	takes           time.Duration // once it is open
	runs, cancelled atomic.Int64
}

func newGate() *gate { return &gate{open: make(chan struct{})} }

func (g *gate) run(ctx context.Context, _ worker.Task) ([]byte, error) {
	g.runs.Add(1)
	select {
	case <-g.open:
		time.Sleep(g.takes)
		return []byte("done"), nil
	case <-ctx.Done():
		g.cancelled.Add(1)
		return nil, ctx.Err()
	}
}

// wait waits until so many tasks run.
func (g *gate) wait(t testing.TB, n int64) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint(n, " tasks run"), func() bool { return g.runs.Load() >= n })
}

func opened() *gate {
	g := newGate()
	close(g.open)
	return g
}

// TestLink_WorkersComeAndGo_TasksRunWhereSlotsAre: first three balancers see the same free
// slot, then workers move between them.
func TestLink_WorkersComeAndGo_TasksRunWhereSlotsAre(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		var all []*linked
		for i := range 4 {
			all = append(all, at.linked(fmt.Sprint("b", i), Options{}))
		}
		g := opened()
		g.takes = 5 * time.Millisecond
		leave := all[3].work(worker.Handlers{"f": g.run}, 1)
		submit := func(n int) {
			t.Helper()
			var waits []func()
			for _, b := range all[:3] {
				waits = append(waits, b.submit("f", n))
			}
			for _, wait := range waits {
				wait()
			}
		}
		for _, b := range all[:3] {
			b.meet("f")
		}
		submit(5)
		if n := g.runs.Load(); n != 15 {
			t.Errorf("15 tasks ran %d times", n)
		}
		chance := rand.New(rand.NewPCG(1, 1))
		stop := make(chan struct{})
		var moving sync.WaitGroup
		moving.Go(func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
					next := all[chance.IntN(4)].work(worker.Handlers{"f": g.run}, 3)
					leave()
					leave = next
				}
			}
		})
		for range 10 {
			submit(20)
		}
		close(stop)
		moving.Wait()
	})
}

// TestLink_PeerKilled_TasksRunElsewhere: 100 tasks run there.
func TestLink_PeerKilled_TasksRunElsewhere(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a := at.linked("a", Options{Link: Link{Silence: 3 * time.Second}})
		b := at.linked("b", Options{})
		dead, alive := newGate(), opened()
		b.work(worker.Handlers{"f": dead.run}, 100)
		a.meet("f")
		succeeded := a.submit("f", 100)
		dead.wait(t, 100)
		b.link.Shut()
		a.work(worker.Handlers{"f": alive.run}, 100)
		succeeded()
		if n := alive.runs.Load(); n != 100 {
			t.Errorf("%d tasks ran elsewhere, want 100", n)
		}
	})
}

// TestLink_OwnerKilled_TasksAreCancelled: the tasks have lost their clients.
func TestLink_OwnerKilled_TasksAreCancelled(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a := at.linked("a", Options{})
		b := at.linked("b", Options{Link: Link{Silence: 3 * time.Second, Grace: 3 * time.Second}})
		g := newGate()
		b.work(worker.Handlers{"f": g.run}, 1)
		a.meet("f")
		go func() { _, _ = a.Submit(t.Context(), client.Task{Function: "f"}) }()
		g.wait(t, 1)
		a.link.Shut()
		testkit.Eventually(t, "the task is cancelled", func() bool { return g.cancelled.Load() == 1 })
	})
}

func TestLink_BrokerFails_TasksKeepRunningOnce(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		outlast(t, at.linked("a", Options{}), at.linked("b", Options{}), at.broker.Fail)
	})
}

// outlast begins a fault of the link while b runs tasks of a, which end before the fault does.
// Their results must arrive later, and local work must go on.
func outlast(t *testing.T, a, b *linked, fault func() (end func())) {
	g := newGate()
	b.work(worker.Handlers{"f": g.run}, 5)
	a.work(worker.Handlers{"local": opened().run}, 1)
	a.meet("f")
	succeeded := a.submit("f", 5)
	g.wait(t, 5)
	end := fault()
	testkit.Eventually(t, "one of the balancers can't use the broker", func() bool {
		return errors.Join(a.s.LinkError(), b.s.LinkError()) != nil
	})
	close(g.open)
	a.submit("local", 1)()
	end()
	succeeded()
	if n := g.runs.Load(); n != 5 {
		t.Errorf("5 tasks ran %d times", n)
	}
}

func TestLink_Disturbed_TasksKeepRunningOnce(t *testing.T) { // not in parallel: all notice a full memory
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	for _, c := range []struct {
		name  string
		fault func(t *testing.T, a, b *linked, here, there *servers.Relay) (end func())
	}{
		{"network cut at owner", func(_ *testing.T, _, _ *linked, here, _ *servers.Relay) func() {
			here.Set(servers.Cut)
			return func() { here.Set(servers.None) }
		}},
		{"network cut at peer", func(_ *testing.T, _, _ *linked, _, there *servers.Relay) func() {
			there.Set(servers.Cut)
			return func() { there.Set(servers.None) }
		}},
		{"RabbitMQ unreachable", func(_ *testing.T, _, _ *linked, here, there *servers.Relay) func() {
			here.Set(servers.Cut)
			there.Set(servers.Cut)
			return func() { here.Set(servers.None); there.Set(servers.None) }
		}},
		{"memory full", func(t *testing.T, _, _ *linked, _, _ *servers.Relay) func() {
			t.Cleanup(func() { r.FillMemory(t, false) })
			r.FillMemory(t, true)
			return func() { r.FillMemory(t, false) }
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			here, there := servers.NewRelay(t, "127.0.0.1:"+r.Port), servers.NewRelay(t, "127.0.0.1:"+r.Port)
			a, b := linkBalancer(t, "a", Link{URL: "amqp://" + here.Address}), linkBalancer(t, "b", Link{URL: "amqp://" + there.Address})
			outlast(t, a, b, func() func() { return c.fault(t, a, b, here, there) })
		})
	}
}

// TestLink_ServerKilledAndStopped_TasksKeepRunningOnce: each time until it has started again,
// which may take a minute.
func TestLink_ServerKilledAndStopped_TasksKeepRunningOnce(t *testing.T) {
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	l := Link{URL: r.URL(""), Grace: 10 * time.Minute}
	a, b := linkBalancer(t, "a", l), linkBalancer(t, "b", l)
	for _, stop := range testkit.Scale([]func(servers.T){r.StopApp}, []func(servers.T){r.Kill, r.Stop}) {
		g := newGate()
		leave := b.work(worker.Handlers{"f": g.run}, 5)
		a.meet("f")
		succeeded := a.submit("f", 5)
		g.wait(t, 5)
		stop(t)
		close(g.open)
		testkit.Eventually(t, "the reason is named", func() bool {
			err := a.s.LinkError()
			return err != nil && strings.Contains(err.Error(), testkit.ErrorText(syscall.ECONNREFUSED))
		})
		r.Start(t)
		succeeded()
		if n := g.runs.Load(); n != 5 {
			t.Errorf("5 tasks ran %d times", n)
		}
		leave()
	}
}

// TestLink_QueueDeleted_TasksKeepRunningOnce: the queues of both balancers are deleted.
func TestLink_QueueDeleted_TasksKeepRunningOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	r := servers.SharedRabbitMQ(t)
	a, b := linkBalancer(t, "a", Link{URL: r.URL("")}), linkBalancer(t, "b", Link{URL: r.URL("")})
	g := newGate()
	b.work(worker.Handlers{"f": g.run}, 5)
	a.meet("f")
	succeeded := a.submit("f", 5)
	g.wait(t, 5)
	r.DeleteQueue(t, a.s.link.transport.Self())
	r.DeleteQueue(t, b.s.link.transport.Self())
	close(g.open)
	succeeded()
	if n := g.runs.Load(); n != 5 {
		t.Errorf("5 tasks ran %d times", n)
	}
}

// TestLink_StrangeMessages_AreIgnored: other programs, newer balancers and damaged messages
// must not stop the exchange.
func TestLink_StrangeMessages_AreIgnored(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedRabbitMQ(t).URL("")
	a, b := linkBalancer(t, "a", Link{URL: url}), linkBalancer(t, "b", Link{URL: url})
	b.work(worker.Handlers{"f": opened().run}, 1)
	a.meet("f")
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	self := a.s.link.transport.Self()
	exchange := self[:strings.LastIndexByte(self, '.')+1] + "all"
	newer := "\x09\x41\x9f\x0a\xd7\xe5\xb1\xc3\x52" + "\xfa\x07\x03new" // the magic number, and field 127
	messages := 0
	for _, body := range []string{"", `{"task": "add", "args": [1, 2]}`, newer, newer[:9] + "\x2a\xff\xff\xff\x07", strings.Repeat("\xff", 100_000)} {
		for _, from := range []string{"", "celery", b.s.link.transport.Self()} {
			for _, to := range [][2]string{{exchange, ""}, {"", self}} {
				if err := ch.PublishWithContext(t.Context(), to[0], to[1], false, false, amqp.Publishing{ReplyTo: from, Body: []byte(body)}); err != nil {
					t.Fatal(err)
				}
				messages++
			}
		}
	}
	testkit.Eventually(t, "all messages are ignored", func() bool { return a.s.link.Ignored() == int64(messages) })
	a.submit("f", 10)()
}
