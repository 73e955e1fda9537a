package link

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// TestTasks_SlotFreeAnywhere_HardlyWait: three balancers get tasks for 80 % of all slots,
// each in bursts. While a slot for a task is free at any of them, 99 % of the tasks wait for
// at most 100 ms.
func TestTasks_SlotFreeAnywhere_HardlyWait(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct {
		name  string
		slots [3]int // at each balancer
		share [3]int // of the tasks, in percent
		move  bool   // workers come and go
	}{
		{"workers at one", [3]int{0, 0, 20}, [3]int{40, 40, 20}, false},
		{"workers unevenly", [3]int{2, 5, 13}, [3]int{70, 20, 10}, false},
		{"workers come and go", [3]int{4, 4, 12}, [3]int{60, 30, 10}, true},
		{"few slots", [3]int{0, 1, 2}, [3]int{60, 20, 20}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, l := newNetwork(), &idleness{waits: map[int]time.Duration{}}
				var nodes []*node
				for i, name := range []string{"a", "b", "c"} {
					nodes = append(nodes, start(t, n, name, dispatch.Options{}, Options{}))
					l.join(t, nodes[i], c.slots[i])
				}
				meet()
				clients := newClient()
				stop := make(chan struct{})
				var background sync.WaitGroup
				background.Go(func() { l.watch(stop) })
				if c.move {
					background.Go(func() { l.move(t, nodes, stop) })
				}
				r, sent := rand.New(rand.NewPCG(1, 1)), 0
				slots := c.slots[0] + c.slots[1] + c.slots[2]
				for range 200 { // a burst of tasks of 50 ms every 50 ms
					for range r.IntN(slots*8/5 + 1) {
						at, p := 0, r.IntN(100)
						for ; p >= c.share[at]; at++ {
							p -= c.share[at]
						}
						tk := newTask("f")
						tk.Payload = []byte(strconv.Itoa(sent))
						l.submitted(sent)
						nodes[at].submit(t, clients, uint64(sent), tk)
						sent++
					}
					time.Sleep(50 * time.Millisecond)
				}
				for i := range sent {
					clients.succeeded(t, uint64(i), "done")
				}
				close(stop)
				background.Wait()
				if p99 := l.percentile(99); p99 > 100*time.Millisecond {
					t.Errorf("p99 of the wait while a slot is free is %v, want at most 100ms (p50 %v, p90 %v, longest %v, %d tasks)",
						p99, l.percentile(50), l.percentile(90), l.percentile(100), sent)
				} else {
					t.Logf("p50 %v, p90 %v, p99 %v, longest %v, %d tasks", l.percentile(50), l.percentile(90), p99, l.percentile(100), sent)
				}
			})
		})
	}
}

// idleness measures how long tasks wait while workers have free slots.
type idleness struct {
	mu      sync.Mutex
	free    int                   // slots of all workers
	waiting []int                 // tasks that no worker has, oldest first
	waits   map[int]time.Duration // by task; only while a slot was free for it
	workers int
	mobile  []*mobile // those that may leave
}

type mobile struct {
	*worker
	node  *node
	slots int
}

func (l *idleness) submitted(task int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting, l.waits[task] = append(l.waiting, task), 0
}

// watch looks every millisecond until stop is closed.
func (l *idleness) watch(stop chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
		}
		l.mu.Lock()
		for _, task := range l.waiting[:max(0, min(l.free, len(l.waiting)))] {
			l.waits[task] += time.Millisecond
		}
		l.mu.Unlock()
	}
}

func (l *idleness) percentile(p int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []time.Duration
	for _, wait := range l.waits {
		all = append(all, wait)
	}
	slices.Sort(all)
	return all[(len(all)-1)*p/100]
}

// join connects a worker that takes 50 ms per task on average.
func (l *idleness) join(t *testing.T, b *node, slots int) {
	if slots == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.workers++
	l.free += slots
	w := b.work(t, fmt.Sprint("w", l.workers), slots, func(a dispatch.Assignment) dispatch.Result {
		task, _ := strconv.Atoi(string(a.Payload))
		l.mu.Lock()
		l.free--
		l.waiting = slices.DeleteFunc(l.waiting, func(i int) bool { return i == task })
		l.mu.Unlock()
		time.Sleep(time.Duration(1+chanceOf(1, string(a.Payload), a.Attempt).IntN(99)) * time.Millisecond)
		l.mu.Lock()
		l.free++
		l.mu.Unlock()
		return dispatch.Result{Output: []byte("done")}
	}, "f")
	l.mobile = append(l.mobile, &mobile{w, b, slots})
}

// move makes a worker leave every 500 ms, and another one join at some balancer.
func (l *idleness) move(t *testing.T, nodes []*node, stop chan struct{}) {
	r := rand.New(rand.NewPCG(1, 2))
	for {
		select {
		case <-stop:
			return
		case <-time.After(500 * time.Millisecond):
		}
		l.mu.Lock()
		w := l.mobile[0]
		l.mobile = l.mobile[1:]
		l.free -= w.slots
		l.mu.Unlock()
		w.node.DrainWorker(w.WorkerID())
		l.join(t, nodes[r.IntN(len(nodes))], w.slots)
		time.Sleep(200 * time.Millisecond) // its tasks end
		w.Detach(dispatch.ErrLeft)
	}
}
