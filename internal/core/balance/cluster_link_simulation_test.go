package balance

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// network is two or three balancers, joined by links that lose, repeat and reorder
// messages.
type network struct {
	rng   *rand.Rand
	now   time.Time
	nodes []*node
	wire  []message
	calm  bool // workers answer every task, and never leave: only the links fail
	log   []string
	tasks int
}

// node is one balancer with its workers.
type node struct {
	net     *network
	name    string
	s       *State
	workers []*linkWorker
	peers   map[*node]*peerLink
	owners  map[*node]*ownerLink
	foreign map[Ref]*ownerLink // running tasks of other nodes
	waiting map[Ref]string     // own tasks without an outcome
	stored  map[string]task.Record
}

type linkWorker struct {
	Registration
	ses   *Session // nil while it is away
	holds []Claim
}

func (w *network) fail(format string, args ...any) { panic(mismatch(fmt.Sprintf(format, args...))) }

func (w *network) note(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf(format, args...))
}

func (w *network) sorted(m map[uint64]*foreignTask) []uint64 { return slices.Sorted(maps.Keys(m)) }

func (w *network) sortedKeys(m map[string]*Session) []string { return slices.Sorted(maps.Keys(m)) }

// TestLink_MessagesLostRepeatedAndReordered_EachTaskEndsOnce simulates balancers that
// hand tasks over to each other. Whatever the links do, each task gets one outcome, no
// worker here is idle while a task waits, and no task is handed on (see State.Check). If
// only the links fail, no failure, loss or attempt too many is counted.
func TestLink_MessagesLostRepeatedAndReordered_EachTaskEndsOnce(t *testing.T) {
	seeds := []uint64{*seedFlag}
	if *seedFlag == 0 {
		seeds = make([]uint64, cmp.Or(*schedulesFlag, testkit.Scale(300, 3000))/10)
		first := testkit.Scale[uint64](1, 1001)
		for i := range seeds {
			seeds[i] = first + uint64(i)
		}
	}
	handedOver := int64(0)
	for _, seed := range seeds {
		w := newNetwork(seed)
		if report := w.run(); report != "" {
			t.Fatalf("%s\nagain: go test ./internal/core/balance -run TestLink -seed %d", report, seed)
		}
		for _, n := range w.nodes {
			handedOver += n.s.measures.All.HandedOver - n.s.measures.All.Returned
		}
	}
	t.Logf("%d tasks were handed over in %d schedules", handedOver, len(seeds))
	if handedOver < int64(len(seeds)) {
		t.Errorf("%d tasks were handed over in %d schedules", handedOver, len(seeds))
	}
}

func newNetwork(seed uint64) *network {
	w := &network{rng: rand.New(rand.NewPCG(seed, 11)), now: start}
	w.calm = w.rng.IntN(2) == 0
	for i := range 2 + w.rng.IntN(2) {
		o := Options{ReconnectWindow: time.Duration(w.rng.IntN(50)) * time.Millisecond, TokenKey: [16]byte{byte(i)}, MaxLost: 1 + w.rng.IntN(4)}
		o.SharedFate = seed%3 == 0 && !w.calm // a restart then counts as a loss
		n := &node{
			net: w, name: string(rune('A' + i)), s: New(o), peers: map[*node]*peerLink{}, owners: map[*node]*ownerLink{},
			foreign: map[Ref]*ownerLink{}, waiting: map[Ref]string{}, stored: map[string]task.Record{},
		}
		for k := range w.rng.IntN(4) {
			n.workers = append(n.workers, &linkWorker{Registration: Registration{
				WorkerID: fmt.Sprint(n.name, "w", k), Functions: [][]string{{"a"}, {"b"}, {"a", "b"}}[w.rng.IntN(3)],
				Slots: 1 + w.rng.IntN(3), MaxPayload: []int{0, 0, 50}[w.rng.IntN(3)],
			}})
		}
		w.nodes = append(w.nodes, n)
	}
	last := w.nodes[len(w.nodes)-1] // in the end, some worker runs everything
	last.workers = append(last.workers, &linkWorker{Registration: Registration{WorkerID: "all", Functions: []string{"a", "b"}, Slots: 2}})
	for _, n := range w.nodes {
		n.connect()
	}
	return w
}

// connect begins with no links, and with all workers.
func (n *node) connect() {
	for _, other := range n.net.nodes {
		if other == n {
			continue
		}
		l := &peerLink{sessions: map[string]*Session{}, assignedTo: map[uint64]*Session{}}
		if was := n.peers[other]; was != nil {
			l.conversation = was.conversation + 1
		}
		n.peers[other], n.owners[other] = l, &ownerLink{tasks: map[uint64]*foreignTask{}}
	}
	for _, worker := range n.workers {
		n.join(worker)
	}
}

// store writes the changes of durable tasks.
func (n *node) store() {
	for _, c := range n.s.Writes.Changes(nil) {
		if n.stored[c.Record.ID] = *c.Record; c.Record.State.Terminal() {
			delete(n.stored, c.Record.ID)
		}
	}
	n.s.Writes.Written(n.net.now)
}

// restart kills the balancer and starts it again. It keeps its durable tasks only.
func (n *node) restart() {
	n.net.note("%s is killed and starts again", n.name)
	o := n.s.Options()
	o.TokenKey[1]++
	n.s, n.foreign, n.waiting = New(o), map[Ref]*ownerLink{}, map[Ref]string{}
	records := slices.SortedFunc(maps.Values(n.stored), func(a, b task.Record) int {
		return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.Seq, b.Seq))
	})
	for i := range records {
		n.waiting[n.s.Restore(n.net.now, &records[i], n.net.now.Add(30*time.Millisecond))] = records[i].ID
	}
	n.s.Restored()
	n.connect()
}

func (w *network) run() (report string) {
	defer func() {
		if p := recover(); p != nil {
			report = strings.Join(append(w.log[max(0, len(w.log)-60):], fmt.Sprintf("WRONG: %v", p)), "\n")
			if _, ok := p.(mismatch); !ok {
				report += "\n" + string(debug.Stack())
			}
		}
	}()
	for range 50 + w.rng.IntN(300) {
		n := w.nodes[w.rng.IntN(len(w.nodes))]
		w.step(n, w.rng.IntN(100))
		w.settle()
	}
	w.windDown()
	return ""
}

func (w *network) step(n *node, what int) {
	switch {
	case what < 20:
		n.submit()
	case what < 45:
		w.deliver()
	case what < 60:
		n.flush()
	case what < 64:
		n.hello(w.other(n))
	case what < 65:
		peer := w.other(n)
		w.note("%s gives up %s", n.name, peer.name)
		n.lose(peer)
	case what < 85:
		n.answer()
	case what < 88 && !w.calm:
		n.leaveOrJoin()
	case what < 90 && len(n.waiting) > 0 && !w.calm:
		refs := slices.SortedFunc(maps.Keys(n.waiting), func(a, b Ref) int { return cmp.Compare(a.Generation, b.Generation) })
		ref := refs[w.rng.IntN(len(refs))]
		w.note("%s cancels %s", n.name, n.waiting[ref])
		n.s.Cancel(w.now, ref, task.CancelClientGone)
	case what < 91 && w.rng.IntN(4) == 0:
		n.restart()
	case what < 92:
		l := randomLimits(w.rng)
		if w.calm {
			l.OnLimit, l.MaxWait = task.Wait, 0
		}
		w.note("%s limits a: %+v", n.name, l)
		n.s.LimitFunction(w.now, "a", l)
	default:
		w.now = w.now.Add(time.Duration(w.rng.IntN(10)) * time.Millisecond)
		n.s.Tick(w.now)
	}
}

func (w *network) other(n *node) *node {
	for {
		if o := w.nodes[w.rng.IntN(len(w.nodes))]; o != n {
			return o
		}
	}
}

// deliver delivers a message, usually the oldest one, or loses it. It may stay on the
// wire, to be delivered again.
func (w *network) deliver() {
	if len(w.wire) == 0 {
		return
	}
	i := 0
	if w.rng.IntN(10) == 0 {
		i = w.rng.IntN(len(w.wire))
	}
	m := w.wire[i]
	if w.rng.IntN(15) > 0 {
		w.wire = slices.Delete(w.wire, i, i+1)
	}
	if w.rng.IntN(15) > 0 {
		m.to.receive(&m)
	}
}

// settle carries out the effects at every node, and checks all rules.
func (w *network) settle() {
	for _, n := range w.nodes {
		for _, e := range slices.Clone(n.s.Take()) {
			n.apply(&e)
		}
		n.store()
		if err := n.s.Check(); err != nil {
			w.fail("%s: %v", n.name, err)
		}
		for _, f := range n.s.Handovers.functions {
			if wait := f.handoverAt.Sub(w.now); wait > n.s.opt.HandoverAfter {
				w.fail("%s: a task for %s may go to another node only in %v", n.name, f.name, wait)
			}
		}
		for _, e := range n.s.tasks.entries {
			if w.calm && e != nil && (e.failed > 0 || e.lost > 0 || e.lossesSinceFailure > 0 || e.returned > 0) {
				w.fail("%s: %s counts %d failures and %d losses, and only a link failed", n.name, e.task.ID, e.failed, e.lost)
			}
		}
	}
}

func (n *node) apply(e *Effect) {
	switch e.Kind {
	case Assign:
		n.s.Posted(n.net.now, e.Session, e.Token)
		if worker, ok := e.Session.Owner.(*linkWorker); ok {
			n.net.note("%s: %s/%d -> %s", n.name, e.TaskID, e.Attempt, worker.WorkerID)
			worker.holds = append(worker.holds, Claim{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token})
			return
		}
		n.net.note("%s: %s/%d -> %s", n.name, e.TaskID, e.Attempt, e.Session.WorkerID)
		l := n.peerLink(e.Session)
		l.next.assign = append(l.next.assign, *e)
		l.assignedTo[e.Token] = e.Session
	case CancelAssignment:
		if e.Session.remote() {
			l := n.peerLink(e.Session)
			l.next.cancel = append(l.next.cancel, e.Token)
		}
	case Finish:
		if l := n.foreign[e.Ref]; l != nil {
			n.net.note("%s: %s of another node ended: %v %v", n.name, e.TaskID, e.Outcome.State, e.Outcome.Failure)
			n.finishForeign(l, e)
			return
		}
		if _, waits := n.waiting[e.Ref]; !waits {
			if !strings.HasPrefix(e.TaskID, "own") { // else a client has repeated it
				n.net.fail("%s: %s ended twice", n.name, e.TaskID)
			}
			return
		}
		n.net.note("%s: %s ended: %v %v", n.name, e.TaskID, e.Outcome.State, e.Outcome.Failure)
		delete(n.waiting, e.Ref)
		if at := n.s.Waiter(e.Ref); at != nil {
			*at = Waiter{}
		}
		if n.net.calm && (e.Outcome.State != task.Succeeded || string(e.Outcome.Result) != e.TaskID) {
			n.net.fail("%s: %s ended as %+v, and only a link failed", n.name, e.TaskID, e.Outcome)
		}
	}
}

func (n *node) peerLink(ses *Session) *peerLink {
	for other, l := range n.peers {
		if other.name == ses.Node {
			return l
		}
	}
	return nil
}

// windDown lets the links and workers work, and verifies that nothing is left.
func (w *network) windDown() {
	w.note("from now on nothing fails")
	for _, n := range w.nodes {
		for _, worker := range n.workers {
			if worker.ses == nil {
				n.join(worker)
			}
		}
		for _, other := range w.nodes {
			if other != n {
				n.hello(other)
			}
		}
	}
	w.settle()
	for range 3000 {
		for len(w.wire) > 0 {
			m := w.wire[0]
			w.wire = w.wire[1:]
			m.to.receive(&m)
			w.settle()
		}
		left := 0
		for _, n := range w.nodes {
			for _, worker := range n.workers {
				for len(worker.holds) > 0 {
					n.finish(worker, 0, 7)
					w.settle()
				}
			}
			n.s.Tick(w.now)
			w.settle()
			n.flush()
			left += len(n.waiting) + len(n.foreign)
			for _, l := range n.owners {
				left += len(l.tasks)
			}
		}
		for _, n := range w.nodes {
			if left == 0 && len(n.s.tasks.foreign) > 0 {
				w.fail("%s still knows %d tasks of others", n.name, len(n.s.tasks.foreign))
			}
		}
		if left == 0 {
			return
		}
		w.now = w.now.Add(5 * time.Millisecond)
	}
	for _, n := range w.nodes {
		w.note("%s: waiting %v, foreign %d, counts %+v", n.name, n.waiting, len(n.foreign), n.s.Counts())
	}
	w.fail("tasks are left")
}
