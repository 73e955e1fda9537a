package link

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// TestTasks_LinksFail_HaveOneOutcomeEach: messages are lost, repeated and delayed, and
// connections are cut, at any moment. The tasks notice nothing but delay.
func TestTasks_LinksFail_HaveOneOutcomeEach(t *testing.T) {
	for seed := range cmp.Or(*seeds, testkit.Scale[uint64](5, 20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { failAtRandom(t, seed) }) })
	}
}

var seeds = flag.Uint64("seeds", 0, "how many random schedules of faults to run; 0 takes the default")

// oneLoss makes a task fail that has lost a worker once.
var oneLoss = balance.Options{MaxLost: 1}

func failAtRandom(t *testing.T, seed uint64) {
	const tasks = 600
	r := rand.New(rand.NewPCG(seed, 0)) // the network's, guarded by its lock
	n := newNetwork()
	// A grace shorter than some of the interruptions:
	o := Options{Grace: 5 * time.Second}
	nodes := []*node{start(t, n, "a", dispatch.Options{Store: memory.New()}, o), start(t, n, "b", dispatch.Options{}, o), start(t, n, "c", dispatch.Options{}, o)}
	for i, b := range nodes[1:] {
		b.work(t, fmt.Sprint("w", i), 4, func(a dispatch.Assignment) dispatch.Result {
			time.Sleep(time.Duration(chanceOf(seed, cmp.Or(string(a.Payload), a.TaskID), a.Attempt).IntN(400)) * time.Millisecond)
			return dispatch.Result{Output: []byte("done")}
		}, "f")
	}
	meet()
	n.disturb(func(from, to string, m *linkpb.Message) (f fate) {
		switch p := r.IntN(100); {
		case p < 4:
			f.lose = true
		case p < 8:
			f.repeat = true
		case p < 12:
			f.delay = time.Duration(r.IntN(3000)) * time.Millisecond
		}
		return f
	})
	clients := []*client{newClient(), newClient(), newClient()}
	cuts := rand.New(rand.NewPCG(seed, 1))
	for i := range tasks {
		tk := newTask("f")
		tk.Payload = fmt.Append(nil, i) // its ID is random
		if i%7 == 0 {                   // its results may be late
			tk.AttemptTimeout, tk.MaxAttempts = 200*time.Millisecond, 100
		}
		nodes[i%3].submit(t, clients[i%3], uint64(i), tk)
		if i%20 == 0 {
			nodes[0].enqueue(t, fmt.Sprint("durable", i))
			time.Sleep(200 * time.Millisecond)
		}
		if i%100 == 50 {
			b := nodes[cuts.IntN(3)]
			b.end.connect(false)
			time.AfterFunc(time.Duration(cuts.IntN(8000))*time.Millisecond, func() { b.end.connect(true) })
		}
	}
	for i := range tasks {
		clients[i%3].succeeded(t, uint64(i), "done")
	}
	for i := 0; i < tasks; i += 20 {
		wantSucceeded(t, nodes[0], fmt.Sprint("durable", i))
	}
	n.disturb(nil)
	time.Sleep(time.Minute) // nothing follows
	for i := range tasks {
		clients[i%3].succeeded(t, uint64(i), "done")
	}
	for _, b := range nodes {
		if c := b.Info().Counts; c.Queued+c.Scheduled+c.Running != 0 {
			t.Errorf("%s still has %+v", b.name, c)
		}
		b.mu.Lock()
		for _, o := range b.owners {
			if len(o.tasks) != 0 || len(o.ended) != 0 {
				t.Errorf("%s still has %d tasks of %s", b.name, len(o.tasks), o.address)
			}
		}
		if b.Link.running.Len() != 0 {
			t.Errorf("%s still runs %d tasks of others", b.name, b.Link.running.Len())
		}
		b.mu.Unlock()
	}
}

// TestSlot_ThreeBalancersWantIt_ReturnsTasksUncounted: all of them believe in the same
// slot.
func TestSlot_ThreeBalancersWantIt_ReturnsTasksUncounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		b := start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, takes(100*time.Millisecond, "done"), "f")
		var nodes []*node
		for _, name := range []string{"a", "c", "d"} {
			nodes = append(nodes, start(t, n, name, dispatch.Options{Balance: oneLoss}, Options{}))
		}
		meet()
		c, began := newClient(), time.Now()
		for i, a := range nodes {
			a.submit(t, c, uint64(i), newTask("f"))
		}
		returned := int64(0)
		for i, a := range nodes {
			if o := c.succeeded(t, uint64(i), "done"); o.Attempt != 1 {
				t.Errorf("task %d succeeded in attempt %d, want 1", i, o.Attempt)
			}
			returned += a.peer(t, "b").Returned
		}
		if took := time.Since(began); took > 3*reportInterval {
			t.Errorf("the tasks took %v, want no more than the time of a report each", took)
		}
		if returned == 0 || w.count() != 3 {
			t.Errorf("%d tasks were returned and %d ran, want some, and 3", returned, w.count())
		}
	})
}

// TestTask_PeerRefusesIt_IsOfferedOnceAReport: the peer has a free slot, but refuses the
// tasks of this principal once its reserve is used.
func TestTask_PeerRefusesIt_IsOfferedOnceAReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, small := newNetwork(), dispatch.Options{Heartbeat: time.Minute, SendLimit: time.Hour}
		small.Balance.MaxBytes = 16 * new(newTask("f")).Bytes()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", small, Options{})
		b.LimitOwners(dispatch.OwnerLimits{}, map[string]dispatch.OwnerLimits{"x": {Tasks: 1}})
		// The worker reads nothing, so its first payload stays in the reserve.
		if _, err := b.Attach(dispatch.Registration{WorkerID: "w", Slots: 2, Functions: []string{"f"}}); err != nil {
			t.Fatal(err)
		}
		meet()
		c := newClient()
		for i := range 2 {
			tk := newTask("f")
			tk.Owner, tk.Payload = "x", make([]byte, small.Balance.MaxBytes/16)
			a.submit(t, c, uint64(i), tk)
		}
		time.Sleep(10 * time.Second)
		running := b.Dispatcher.Info().Running
		if p := a.peer(t, "b"); p.Returned < 5 || p.Returned > 25 || running != 1 {
			t.Errorf("the task was returned %d times in 10 s, and %d ran; want about 10, and 1", p.Returned, running)
		}
	})
}

func TestPeer_Dies_ItsTasksRunElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{Balance: oneLoss}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		dead := b.work(t, "w", 100, nil, "f")
		meet()
		c := newClient()
		for i := range 100 {
			a.submit(t, c, uint64(i), newTask("f"))
		}
		dead.task(t, 99)
		a.work(t, "here", 100, takes(time.Millisecond, "done"), "f")
		began := time.Now()
		b.kill()
		for i := range 100 {
			c.succeeded(t, uint64(i), "done")
		}
		if took := time.Since(began); took > maxSilence+2*reportInterval {
			t.Errorf("it took %v, want %v", took, maxSilence)
		}
		if peers := a.Peers(); len(peers) != 0 {
			t.Errorf("a still lists %+v", peers)
		}
	})
}

func TestTransport_DownForLessThanGrace_TasksStay(t *testing.T) {
	for _, who := range []string{"a", "b", "both"} {
		t.Run(who, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				span := 25 * time.Second
				if who == "b" { // a can't know that b lives
					span = maxSilence - 2*reportInterval
				}
				interrupt(t, who, span, 1)
			})
		})
	}
}

func TestTransport_DownForLongerThanGrace_TasksRunHere(t *testing.T) {
	for _, who := range []string{"a", "b", "both"} {
		t.Run(who, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { interrupt(t, who, 50*time.Second, 2) })
		})
	}
}

// interrupt cuts the connection while a peer runs a task, and wants so many runs of it.
func interrupt(t *testing.T, who string, span time.Duration, runs int) {
	n := newNetwork()
	a, b := start(t, n, "a", dispatch.Options{Balance: oneLoss}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
	there := b.work(t, "there", 1, takes(20*time.Second, "there"), "f")
	meet()
	c := newClient()
	a.submit(t, c, 1, newTask("f"))
	there.task(t, 0)
	here := a.work(t, "here", 1, takes(time.Millisecond, "here"), "f")
	for _, x := range []*node{a, b} {
		if x.name == who || who == "both" {
			x.end.connect(false)
			time.AfterFunc(span, func() { x.end.connect(true) })
		}
	}
	if o := c.outcome(t, 1); o.State != task.Succeeded {
		t.Errorf("the outcome is %+v, want SUCCEEDED", o)
	}
	if got := here.count() + there.count(); got != runs {
		t.Errorf("the task ran %d times, want %d", got, runs)
	}
	time.Sleep(span)
	c.outcome(t, 1) // still one
}

// TestTransport_AcceptsNothing_TasksRunHere: a blocked transport returns errors, and still
// delivers what others send.
func TestTransport_AcceptsNothing_TasksRunHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "there", 10, takes(time.Millisecond, "there"), "f")
		a.work(t, "here", 1, takes(20*time.Millisecond, "here"), "f")
		meet()
		a.end.block(true)
		c := newClient()
		for i := range 10 {
			a.submit(t, c, uint64(i), newTask("f"))
		}
		for i := range 10 {
			if o := c.succeeded(t, uint64(i), "here"); o.Attempt != 1 {
				t.Errorf("task %d succeeded in attempt %d, want 1", i, o.Attempt)
			}
		}
		a.end.block(false)
		time.Sleep(2 * reportInterval)
		for i := range 10 {
			a.submit(t, c, 10+uint64(i), newTask("f"))
		}
		time.Sleep(time.Second)
		if a.peer(t, "b").HandedOver == 0 {
			t.Error("nothing is handed over after the transport works again")
		}
	})
}

func TestMessages_FromStrangers_AreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 1, takes(time.Millisecond, "done"), "f")
		meet()
		n.mu.Lock()
		for _, body := range strangeMessages(t) {
			a.end.put(Event{From: "stranger", Body: body})
			b.end.put(Event{From: a.end.address, Body: body})
		}
		report, err := proto.Marshal(&linkpb.Message{Magic: magic, Report: &linkpb.Report{Name: "nobody"}})
		if err != nil {
			t.Fatal(err)
		}
		a.end.put(Event{Body: report}) // an answer would go to all
		n.mu.Unlock()
		time.Sleep(time.Second)
		c := newClient()
		a.submit(t, c, 1, newTask("f"))
		c.succeeded(t, 1, "done")
		if want := int64(len(strangeMessages(t))); a.Ignored() != want+1 || b.Ignored() != want {
			t.Errorf("%d and %d messages were ignored, want %d and %d", a.Ignored(), b.Ignored(), want+1, want)
		}
		if len(a.Peers()) != 1 {
			t.Errorf("the stranger is listed: %+v", a.Peers())
		}
	})
}

// TestOwner_Dies_AdopterGetsResult: the peer runs a durable task, its owner dies, and
// another balancer adopts the task from the shared store. That may be the peer itself.
func TestOwner_Dies_AdopterGetsResult(t *testing.T) {
	for _, adopter := range []string{"b", "c"} {
		for _, runs := range []time.Duration{10 * time.Second, time.Minute} { // ended or running when it is adopted
			t.Run(fmt.Sprint(adopter, " ", runs), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { ownerDies(t, adopter, runs) })
			})
		}
	}
}

func ownerDies(t *testing.T, adopter string, runs time.Duration) {
	n, shared := newNetwork(), memory.New()
	a, b := startMember(t, n, "a", shared), startMember(t, n, "b", shared.Share())
	heir := b
	if adopter == "c" { // b has taken part in no store, like a balancer of another site
		b.kill()
		b, heir = start(t, n, "b2", dispatch.Options{}, Options{}), startMember(t, n, "c", shared.Share())
	}
	w := b.work(t, "w", 1, takes(runs, "done"), "f")
	meet()
	a.enqueue(t, "t1", "t2")
	w.task(t, 0)
	time.Sleep(time.Second)
	a.kill()
	for _, id := range []string{"t1", "t2"} {
		wantSucceeded(t, heir, id)
	}
	if w.count() != 2 {
		t.Errorf("the worker got %d tasks, want each of the 2 once", w.count())
	}
}

// strangeMessages returns what has no business in the queue of a balancer.
func strangeMessages(t *testing.T) [][]byte {
	t.Helper()
	newer, err := proto.Marshal(&linkpb.Message{Magic: magic})
	if err != nil {
		t.Fatal(err)
	}
	newer = append(newer, 0xfa, 0x07, 3, 'n', 'e', 'w')                             // field 127
	alike, err := proto.Marshal(&linkpb.Message{Report: &linkpb.Report{Name: "x"}}) // without magic
	if err != nil {
		t.Fatal(err)
	}
	return [][]byte{{}, []byte(`{"task": "add", "args": [1, 2]}`), make([]byte, 100_000), newer, alike}
}

// TestProcess_Suspended_KeepsPeers: after the standstill, their messages are still to be
// read. The test takes the place of Run.
func TestProcess_Suspended_KeepsPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := dispatch.Open(dispatch.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		l := New(d, newNetwork().join("a"), Options{})
		report, err := proto.Marshal(&linkpb.Message{Magic: magic, Report: &linkpb.Report{Name: "b"}})
		if err != nil {
			t.Fatal(err)
		}
		l.handle(Event{Up: true})
		l.handle(Event{From: "b", Body: report})
		l.tick()
		time.Sleep(time.Minute)
		for range int(maxSilence / reportInterval) {
			if l.tick(); len(l.Peers()) != 1 {
				t.Fatal("the peer counts as gone")
			}
			time.Sleep(reportInterval)
		}
		if l.tick(); len(l.Peers()) != 0 {
			t.Error("the peer is silent for ever, and still listed")
		}
	})
}

// TestOwner_DiesBeforeCommit_AdopterGetsResult: the owner has received the result, but its
// store has not. So the peer still has it.
func TestOwner_DiesBeforeCommit_AdopterGetsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, shared := newNetwork(), memory.New()
		a, heir := startMember(t, n, "a", shared), startMember(t, n, "c", shared.Share())
		b := start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, takes(time.Second, "done"), "f")
		meet()
		a.enqueue(t, "t")
		w.task(t, 0)
		a.store.cut.Store(true)
		time.Sleep(5 * time.Second)
		a.kill()
		wantSucceeded(t, heir, "t")
		if w.count() != 1 {
			t.Errorf("the task ran %d times, want once", w.count())
		}
	})
}
