package link

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// backlog is tasks that are added to one balancer at once. Their payload is a letter.
type backlog struct {
	at, letter string
	tasks      int
	set        func(*task.Task)
}

func priority(p int) func(*task.Task)     { return func(t *task.Task) { t.Priority = p } }
func principal(p string) func(*task.Task) { return func(t *task.Task) { t.Owner = p } }
func key(k string) func(*task.Task)       { return func(t *task.Task) { t.Key = k } }
func durable(t *task.Task)                { t.Durable = &task.Durable{TTL: time.Hour, Retention: time.Hour} }

// contest has three balancers. Only b has a worker, with one slot and tasks of 100 ms.
type contest struct {
	*network
	nodes  map[string]*node
	worker *worker
}

func newContest(t *testing.T) *contest {
	t.Cleanup(func() { time.Sleep(time.Second) }) // the last handler returns
	c := &contest{network: newNetwork(), nodes: map[string]*node{}}
	for _, name := range []string{"a", "b", "c"} {
		c.nodes[name] = start(t, c.network, name, dispatch.Options{Store: memory.New()}, Options{})
	}
	c.worker = c.nodes["b"].work(t, "w", 1, takes(100*time.Millisecond, "done"), "f", "g")
	meet()
	return c
}

func (c *contest) add(t *testing.T, b backlog) {
	waiter := newClient()
	for i := range b.tasks {
		tk := newTask("f")
		tk.Payload = []byte(b.letter)
		if b.set != nil {
			b.set(&tk)
		}
		if tk.Durable == nil {
			c.nodes[b.at].submit(t, waiter, uint64(i), tk)
			continue
		}
		batch := []dispatch.Enqueuing{{Task: tk}}
		if c.nodes[b.at].Enqueue(t.Context(), batch); batch[0].Err != nil {
			t.Fatal(batch[0].Err)
		}
	}
	time.Sleep(25 * time.Millisecond) // the bids arrive
}

// order returns the letters of the first n tasks that the worker gets.
func (c *contest) order(t *testing.T, n int) (letters string) {
	for i := range n {
		letters += string(c.worker.task(t, i).Payload)
	}
	return letters
}

// The first task takes the free slot. The others run as if they had all come to one balancer.
func TestBids_WorkerIsBusy_TasksRunAsInOneQueue(t *testing.T) {
	otherFunction := func(t *task.Task) { t.Function, t.Priority = "g", 1 }
	for name, c := range map[string]struct {
		backlogs []backlog
		want     string
	}{
		"more urgent":        {[]backlog{{"b", "b", 9, priority(5)}, {"a", "A", 3, priority(1)}}, "bAAAbb"},
		"less urgent":        {[]backlog{{"b", "b", 4, nil}, {"a", "A", 3, priority(5)}}, "bbbbAAA"},
		"both":               {[]backlog{{"b", "b", 3, nil}, {"a", "I", 2, priority(5)}, {"a", "U", 2, priority(1)}}, "bUUbbII"},
		"waiting time":       {[]backlog{{"b", "b", 3, nil}, {"a", "A", 2, nil}, {"b", "c", 2, nil}}, "bbbAAcc"},
		"durable":            {[]backlog{{"b", "b", 3, durable}, {"a", "A", 2, durable}, {"b", "c", 2, durable}}, "bbbAAcc"},
		"another function":   {[]backlog{{"b", "b", 9, nil}, {"a", "A", 2, otherFunction}}, "bAAbb"},
		"principals":         {[]backlog{{"b", "b", 9, principal("x")}, {"a", "A", 9, principal("y")}}, "bbAbAbAbA"},
		"keys":               {[]backlog{{"b", "b", 9, key("x")}, {"a", "A", 9, key("y")}}, "bbAbAbAbA"},
		"two owners":         {[]backlog{{"a", "A", 9, priority(5)}, {"c", "C", 3, priority(1)}}, "ACCCAA"},
		"two owners' people": {[]backlog{{"a", "A", 9, principal("x")}, {"c", "C", 9, principal("y")}}, "AACACAC"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				contest := newContest(t)
				for _, b := range c.backlogs {
					contest.add(t, b)
				}
				began := time.Now()
				if got := contest.order(t, len(c.want)); got != c.want {
					t.Errorf("the worker got %s, want %s", got, c.want)
				}
				if took, most := time.Since(began), time.Duration(len(c.want)-1)*102*time.Millisecond; took > most {
					t.Errorf("that took %v, want at most %v: the slot was idle", took, most)
				}
			})
		})
	}
}

func TestBids_DurableBacklogAtThePeer_SubmittedTasksGetTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var orders []string
		for _, at := range []string{"b", "a"} {
			c := newContest(t)
			c.add(t, backlog{"b", "d", 40, durable})
			c.add(t, backlog{at, "S", 40, nil})
			orders = append(orders, c.order(t, 30))
		}
		if own, other := strings.Count(orders[0], "S"), strings.Count(orders[1], "S"); own == 0 || other != own {
			t.Errorf("submitted at the peer: %s; at another balancer: %s", orders[0], orders[1])
		}
	})
}

func TestBids_TaskHasEnded_SlotIsReleasedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newContest(t)
		c.add(t, backlog{"b", "b", 3, nil})
		c.add(t, backlog{"a", "A", 1, func(t *task.Task) { t.Priority, t.Deadline = 1, time.Now().Add(50*time.Millisecond) }})
		reserved := 0
		c.watch(func(_, _ string, m *linkpb.Message) {
			for _, s := range m.GetResults().GetSlots() {
				reserved += int(s.Reserved)
			}
		})
		began := time.Now()
		got := c.order(t, 3)
		c.disturb(nil)
		if took := time.Since(began); got != "bbb" || reserved != 1 || took > 160*time.Millisecond {
			t.Errorf("the worker got %s in %v, and %d slots were reserved", got, took, reserved)
		}
	})
}

func TestBids_OwnerDies_PeerWaitsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newContest(t)
		c.add(t, backlog{"b", "b", 5, nil})
		c.add(t, backlog{"a", "A", 100, priority(1)})
		c.nodes["a"].kill()
		began := time.Now()
		got := c.order(t, 5)
		if took := time.Since(began) - 350*time.Millisecond; got != "bbbbb" || took.Round(100*time.Millisecond) != balance.ReservationTime {
			t.Errorf("the worker got %s, and was idle for %v", got, took)
		}
	})
}

func TestBids_MessagesAreLost_UrgentTasksStillGoFirst(t *testing.T) {
	for lost := range 6 {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, seen := newContest(t), 0
				c.add(t, backlog{"b", "b", 200, priority(5)})
				c.disturb(func(_, _ string, m *linkpb.Message) fate {
					seen += btoi(m.Report == nil)
					return fate{lose: m.Report == nil && seen == lost+1}
				})
				c.add(t, backlog{"a", "A", 5, priority(1)})
				if got := c.order(t, 40); strings.Count(got, "A") != 5 {
					t.Errorf("the worker got %s", got)
				}
			})
		})
	}
}

// releases counts the messages that give reserved slots back, from now on.
func (c *contest) releases() *atomic.Int32 {
	var n atomic.Int32
	c.watch(func(_, _ string, m *linkpb.Message) {
		n.Add(int32(btoi(len(m.GetAssign().GetBids().GetReleased()) > 0)))
	})
	return &n
}

// An owner hands its tasks over in their order, so it can't use a slot for an old one before that.
func TestBids_NextTaskWaitsForALocalWorker_NoSlotIsReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &contest{network: newNetwork(), nodes: map[string]*node{}}
		for _, name := range []string{"a", "b", "c"} {
			c.nodes[name] = start(t, c.network, name, dispatch.Options{Balance: balance.Options{HandoverAfter: time.Second}}, Options{})
			c.worker = c.nodes[name].work(t, "w", 1, nil, "f")
			c.add(t, backlog{name, "-", 1, nil})
		}
		for _, b := range []backlog{{"a", "I", 1, priority(5)}, {"a", "U", 1, priority(1)}} {
			meet()
			c.add(t, b)
			b.at = "b"
			c.add(t, b)
		}
		releases := c.releases()
		c.worker.answer(c.worker.task(t, 0), "done")
		if got := c.order(t, 2); got != "-U" || releases.Load() > 0 {
			t.Errorf("the worker got %s after %d releases", got, releases.Load())
		}
	})
}

func TestBids_FreeWorkerCannotContinueTheTasks_OwnersPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newContest(t)
		if _, err := c.nodes["b"].Attach(dispatch.Registration{WorkerID: "saver", Slots: 1, Functions: []string{"f"}, Saves: true}); err != nil {
			t.Fatal(err)
		}
		meet()
		for _, at := range []string{"a", "c"} {
			c.add(t, backlog{at, "S", 3, func(t *task.Task) { t.HasSaves = true }})
		}
		releases := c.releases()
		c.add(t, backlog{"b", "b", 1, nil})
		time.Sleep(time.Second)
		if n := releases.Load(); n == 0 || n > 2*2*int32(time.Second/reportPause) { // each owner, twice in a pause
			t.Errorf("the slot was released %d times", n)
		}
	})
}
