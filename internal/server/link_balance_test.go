package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// TestLink_ThreeBalancersWantOneSlot_TwoTasksReturnUncounted: the peer receives nothing until
// each of them has sent it a task.
func TestLink_ThreeBalancersWantOneSlot_TwoTasksReturnUncounted(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		g := newGate()
		peer := at.linked("peer", Options{})
		peer.work(worker.Handlers{"f": g.run}, 1)
		var owners []*linked
		for _, name := range []string{"a", "b", "c"} {
			owners = append(owners, at.linked(name, Options{Link: Link{Silence: time.Minute}}))
		}
		count := func() (sent, returned int64) {
			for _, b := range owners {
				for _, p := range b.s.link.Peers() {
					sent, returned = sent+p.HandedOver, returned+p.Returned
				}
			}
			return sent, returned
		}
		for _, b := range owners {
			b.meet("f")
		}
		open := peer.link.Shut()
		var calls sync.WaitGroup
		t.Cleanup(calls.Wait)
		for _, b := range owners {
			calls.Go(func() {
				if out, err := b.Submit(t.Context(), client.Task{Function: "f", Timeout: 3 * time.Minute}); err != nil || out.Attempt != 1 {
					t.Errorf("a task ended with %+v, %v; want a success in attempt 1", out, err)
				}
			})
		}
		testkit.Eventually(t, "three tasks are on their way", func() bool { sent, _ := count(); return sent >= 3 })
		open()
		testkit.Eventually(t, "two tasks have come back", func() bool { _, returned := count(); return returned >= 2 })
		g.wait(t, 1)
		close(g.open)
		calls.Wait()
		if n := g.runs.Load(); n != 3 {
			t.Errorf("3 tasks ran %d times", n)
		}
	})
}

// BenchmarkLinkBalance measures how long tasks wait while a slot for them is free at any of
// three balancers. For 4 s, these get bursts of tasks for 80 % of all slots.
func BenchmarkLinkBalance(b *testing.B) {
	url := servers.SharedRabbitMQ(b).URL("")
	for _, c := range []struct {
		name  string
		slots [3]int // at each balancer; 20 in all
		turns []int  // each task goes to one of these balancers
		move  bool   // every 500 ms a worker leaves, and another one joins anywhere
	}{
		{"workers at one", [3]int{0, 0, 20}, []int{0, 0, 1, 1, 2}, false},
		{"workers unevenly", [3]int{2, 5, 13}, []int{0, 0, 0, 0, 0, 0, 0, 1, 1, 2}, false},
		{"workers come and go", [3]int{4, 4, 12}, []int{0, 0, 0, 0, 0, 0, 1, 1, 1, 2}, true},
	} {
		b.Run(c.name, func(b *testing.B) {
			var m waitMeter
			var nodes [3]*linked
			var leave [3]func()
			for i, slots := range c.slots {
				if nodes[i] = linkBalancer(b, fmt.Sprint("b", i), Link{URL: url}); slots > 0 {
					leave[i] = m.work(nodes[i], slots)
				}
			}
			for _, n := range nodes {
				testkit.Eventually(b, "the balancers know each other", func() bool { return n.s.link.state().Peers == 2 })
			}
			r := rand.New(rand.NewPCG(1, 1))
			var running sync.WaitGroup
			for b.Loop() {
				tick := time.Tick(meanTask)
				for burst := range 80 {
					for range r.IntN(33) {
						at := nodes[c.turns[r.IntN(len(c.turns))]]
						running.Go(func() { m.submit(at) })
					}
					if i := burst / 10 % 3; c.move && burst%10 == 9 {
						running.Go(leave[i])
						leave[i] = m.work(nodes[r.IntN(3)], c.slots[i])
					}
					<-tick
				}
				running.Wait()
			}
			slices.Sort(m.waits)
			b.ReportMetric(0, "ns/op")
			for unit, p := range map[string]int{"p50-ms": 50, "p99-ms": 99, "longest-ms": 100} {
				b.ReportMetric(1000*m.waits[(len(m.waits)-1)*p/100].Seconds(), unit)
			}
		})
	}
}

// meanTask is how long a task of a waitMeter runs on average.
const meanTask = 50 * time.Millisecond

// waitMeter adds up how long each task waits while a slot is free for it: n free slots count
// against the n oldest tasks.
type waitMeter struct {
	mu      sync.Mutex
	changed time.Time
	free    []int           // by worker; not positive once it leaves
	waiting []int           // tasks that no handler has begun, oldest first
	waits   []time.Duration // by task
}

// change accounts for the time since the last change, and calls f under the lock.
func (m *waitMeter) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, free := time.Now(), 0
	for _, n := range m.free {
		free += max(n, 0)
	}
	for _, task := range m.waiting[:min(free, len(m.waiting))] {
		m.waits[task] += now.Sub(m.changed)
	}
	m.changed = now
	f()
}

func (m *waitMeter) submit(b *linked) {
	var task int
	m.change(func() {
		task = len(m.waits)
		m.waiting, m.waits = append(m.waiting, task), append(m.waits, 0)
	})
	if _, err := b.Submit(b.t.Context(), client.Task{Function: "f", Payload: []byte(strconv.Itoa(task))}); err != nil {
		b.t.Error(err)
	}
}

// work connects a worker. Its slots count as free at once, before it has registered.
func (m *waitMeter) work(b *linked, slots int) (leave func()) {
	var w int
	m.change(func() { w, m.free = len(m.free), append(m.free, slots) })
	stop := b.work(worker.Handlers{"f": func(_ context.Context, t worker.Task) ([]byte, error) {
		task, err := strconv.Atoi(string(t.Payload))
		m.change(func() {
			m.free[w]--
			m.waiting = slices.DeleteFunc(m.waiting, func(i int) bool { return i == task })
		})
		time.Sleep(rand.N(2 * meanTask))
		m.change(func() { m.free[w]++ })
		return nil, err
	}}, slots)
	return func() {
		m.change(func() { m.free[w] -= slots })
		stop()
	}
}
