package balance

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// TestDurableSimulation_RandomFaults_KeepsPromises runs schedules with durable tasks, delays, priorities, retries,
// a failing disk and a process that is killed. Every confirmation to a client or a
// worker must stay true: see durableSimulation.
func TestDurableSimulation_RandomFaults_KeepsPromises(t *testing.T) {
	if *seedFlag != 0 {
		simulateDurable(t, *seedFlag)
		return
	}
	n, first := cmp.Or(*schedulesFlag, testkit.Scale(300, 3000)), testkit.Scale[uint64](1, 1001)
	for i := range n {
		simulateDurable(t, first+uint64(i))
	}
}

func simulateDurable(t *testing.T, seed uint64) {
	k := newDurableSimulation(seed)
	k.refusesSome, k.limited = seed%2 == 0, seed%4 < 2
	if seed%3 == 0 {
		k.order = &simulatedOrder{}
		k.setLimits()
	}
	if seed%3 == 0 {
		k.graphs = &graphModel{notes: map[string]map[string][]byte{}}
	}
	defer func() {
		if p := recover(); p != nil {
			tail := strings.Join(k.log[max(0, len(k.log)-60):], "\n")
			again := fmt.Sprintf("again: go test ./internal/core/balance -run TestDurableSimulation_RandomFaults_KeepsPromises -seed %d", seed)
			if w, ok := p.(mismatch); ok {
				t.Fatalf("%s\nWRONG: %s\n%s", tail, string(w), again)
			}
			t.Fatalf("%s\npanic: %v\n%s\n%s", tail, p, debug.Stack(), again)
		}
	}()
	for range 30 + k.rng.IntN(150) {
		k.now = k.now.Add(time.Duration(k.rng.IntN(15)) * time.Millisecond)
		if k.limited && k.rng.IntN(20) == 0 {
			k.setLimits()
			k.checkAndApply()
		}
		k.step()
		k.resolve(3)
		k.checkAndApply()
		if k.rng.IntN(2) == 0 && !k.s.Writes.storeDown || k.rng.IntN(6) == 0 {
			k.write(k.rng.IntN(12) == 0, k.rng.IntN(2) == 0)
		}
	}
	k.windDown()
}

func (k *durableSimulation) pickWorker() *simWorker {
	return k.workers[fmt.Sprint("w", k.rng.IntN(len(k.workers)))]
}

func (k *durableSimulation) step() {
	switch n := k.rng.IntN(100); {
	case n < 30:
		k.enqueue()
	case n < 42:
		k.join(k.pickWorker())
	case n < 66:
		k.answer(k.pickWorker())
	case n < 71:
		if h := k.pickWorker(); h.ses != nil {
			k.note("%s leaves", h.id)
			k.s.Leave(k.now, disconnected(k.now, h.ses))
			h.ses = nil
		}
	case n < 86:
		k.note("tick")
		k.s.Tick(k.now)
	case n < 90:
		k.cancel()
	case n < 94:
		k.retry()
	case n < 97:
		k.note("pause/resume")
		k.s.Pause(k.now, "f", k.rng.IntN(2) == 0)
	case n < 98:
		k.setWall(time.Duration(k.rng.IntN(400)-200) * time.Millisecond)
	default:
		k.kill()
	}
}

func (k *durableSimulation) enqueue() {
	k.n++
	id := fmt.Sprint("t", k.n)
	t := &task.Task{
		ID: id, OwnID: k.rng.IntN(2) == 0, Function: "f", Payload: []byte(strings.Repeat(id, 1+k.rng.IntN(20))),
		Deadline: k.now.Add(time.Hour), MaxAttempts: 1 + k.rng.IntN(3), Priority: k.rng.IntN(6),
		Owner: [...]string{"", "shop"}[k.rng.IntN(2)], Key: randomKey(k.rng),
	}
	if k.rng.IntN(5) == 0 { // submitted, not durable
		t.Deadline = k.now.Add(time.Second)
		_, _, err := k.s.Submit(k.now, t)
		k.note("submit %s: %v", id, err)
		return
	}
	t.Durable = &task.Durable{TTL: time.Hour, Retention: time.Hour}
	if k.rng.IntN(4) == 0 {
		t.Durable.RunAt = k.now.Add(k.wall + time.Duration(k.rng.IntN(200))*time.Millisecond)
		t.Durable.Delayed = k.rng.IntN(2) == 0
	}
	if k.rng.IntN(4) == 0 {
		t.AttemptTimeout = 30 * time.Millisecond
	}
	k.addDependencies(t)
	if k.s.Writes.storeDown {
		return // the caller refuses new tasks
	}
	_, _, err := k.s.Submit(k.now, t)
	k.note("enqueue %s: %v", id, err)
	if err == nil {
		k.unconfirmed = append(k.unconfirmed, id)
		k.order.arrived(id)
	}
}

func (k *durableSimulation) join(h *simWorker) {
	r := Registration{WorkerID: h.id, Functions: []string{"f"}, Slots: 1 + k.rng.IntN(3)}
	if r.Notes = k.graphs != nil && h.id == "w0"; !r.Notes && k.rng.IntN(4) == 0 {
		r.MaxPayload = 1 + k.rng.IntN(60)
	}
	if k.rng.IntN(5) == 0 { // the worker was restarted
		h.holds, h.done = nil, map[uint64]bool{}
	}
	running := 0
	for _, g := range h.holds {
		r.Running = append(r.Running, Claim{
			TaskID: g.taskID, Attempt: g.attempt, Token: g.token, Finished: h.done[g.token],
		})
		if !h.done[g.token] {
			running++
		}
	}
	r.Slots = max(r.Slots, running)
	k.note("%s joins with %v", h.id, r.Running)
	ses := k.s.Join(k.now, r)
	ses.Owner = h
	h.ses = ses
	k.claimed(h)
	for _, g := range h.holds { // results of finished ones follow at once
		if h.done[g.token] {
			k.result(h, g)
		}
	}
}

// claimWindow is how long a worker has to reconnect after a kill.
const claimWindow = 5 * time.Millisecond

// claimed verifies that a task that ran during a kill stays with a worker that
// reconnects in time.
func (k *durableSimulation) claimed(h *simWorker) {
	first := h.disconnected
	if h.disconnected = false; !first || !k.now.Before(k.killed.Add(claimWindow)) {
		return
	}
	for _, g := range h.holds {
		r := k.disk[g.taskID]
		n := len(r.Attempts)
		if r.State != task.Running || r.Attempts[n-1].Token != g.token {
			continue
		}
		if e := k.s.find(g.taskID); e != nil && !e.state.Terminal() && (e.current == nil || e.current.token != g.token) {
			k.fail("%s came back for %s in time, and did not get it", h.id, g.taskID)
		}
	}
}

// answer makes a worker finish a task; the worker keeps the result until it is
// acknowledged.
func (k *durableSimulation) answer(h *simWorker) {
	if len(h.holds) == 0 {
		return
	}
	g := h.holds[k.rng.IntN(len(h.holds))]
	h.done[g.token] = true
	if h.ses != nil {
		k.result(h, g)
	}
}

func (k *durableSimulation) result(h *simWorker, g assignmentRef) {
	r := &Result{TaskID: g.taskID, Attempt: g.attempt, Token: g.token, Output: []byte("out of " + g.taskID)}
	if g.token%5 == 0 {
		r.Output, r.Failure = nil, &task.Failure{Reason: "BAD", Retry: g.token%2 == 0}
	}
	durable := k.s.Result(k.now, h.ses, r)
	k.note("%s answers %s/%d (durable %v)", h.id, g.taskID, g.attempt, durable)
	if !durable || k.rng.IntN(3) > 0 && k.settleNow() {
		h.holds = slices.DeleteFunc(h.holds, func(o assignmentRef) bool { return o.token == g.token })
		delete(h.done, g.token)
	}
}

// settleNow writes all changes, so that a result can be acknowledged.
func (k *durableSimulation) settleNow() bool {
	k.checkAndApply()
	k.write(false, false)
	return true
}

func (k *durableSimulation) cancel() {
	ref, ok := k.s.Find(fmt.Sprint("t", 1+k.rng.IntN(k.n+1)))
	if ok && !k.s.Writes.storeDown {
		k.note("cancel %s", k.s.tasks.get(ref).task.ID)
		k.s.Cancel(k.now, ref, task.ReasonCancelled)
	}
}

func (k *durableSimulation) retry() {
	id := fmt.Sprint("t", 1+k.rng.IntN(k.n+1))
	r, ok := k.disk[id]
	if _, reported := k.reported[id]; !ok || !reported || k.s.Writes.storeDown || r.State == task.Succeeded || !r.State.Terminal() {
		return
	}
	// A strict order puts the task behind the others of its key. If one of those waits for it
	// through another line, all wait until one expires; docs/guides/job-dependencies.md names this limit.
	if k.order != nil && k.mayBeAwaitedElsewhere(&r) {
		return
	}
	k.s.ForgetKept(id)
	if !k.s.Knows(id) {
		k.note("retry %s", id)
		k.retried[id] = true
		k.order.arrived(id)
		k.confirmed[id] = time.Time{} // at once, even if it was delayed before
		r.Payload = nil
		k.s.Revive(k.now, &r)
	}
}

// setWall sets the wall clock forward or back. Tasks that were already due stay due.
func (k *durableSimulation) setWall(by time.Duration) {
	k.note("the wall clock is set by %v", by)
	for id, from := range k.confirmed {
		if !from.After(k.now.Add(k.wall)) {
			k.confirmed[id] = time.Time{}
		}
	}
	k.wall += by
	k.s.Stepped(k.now, by)
}

// kill ends the process without a shutdown, and starts another one on the same disk.
func (k *durableSimulation) kill() {
	k.note("KILL")
	k.held, k.unconfirmed = nil, nil
	for _, h := range k.workers {
		h.ses, h.disconnected = nil, true
	}
	k.now, k.wall = k.now.Add(k.wall), 0 // only the wall clock continues
	k.killed = k.now
	k.s = New(k.options())
	if k.order != nil {
		k.setLimits()
	}
	for _, r := range k.disk {
		if !r.State.Terminal() {
			r.Payload = nil
			k.s.Restore(k.now, r.Clone(), k.now.Add(claimWindow))
		}
	}
	k.s.Restored()
	for id, r := range k.disk {
		if ref, ok := k.s.Find(id); ok && k.s.Record(ref).State != r.State {
			k.fail("%s was %v and is %v after a restart", id, r.State, k.s.Record(ref).State)
		}
	}
	for _, h := range k.s.function("f").queue.activeKeys {
		for _, q := range h.each {
			var last *entry
			for e := q.head; e != nil; e = e.next {
				if last != nil && last.due.After(e.due) {
					k.fail("%s waits before %s after a restart", last.task.ID, e.task.ID)
				}
				last = e
			}
		}
	}
	k.s.dropIfUnused(k.s.function("f"))
}

// windDown lets all tasks end, and verifies that every promise was kept.
func (k *durableSimulation) windDown() {
	k.note("wind down")
	k.s.Pause(k.now, "f", false)
	for i := range 10_000 {
		k.now = k.now.Add(20 * time.Millisecond)
		k.s.Tick(k.now)
		k.resolve(1)
		k.checkAndApply()
		for _, h := range k.workers {
			if h.ses == nil {
				k.join(h)
			}
			for len(h.holds) > 0 {
				n := len(h.holds)
				k.answer(h)
				if len(h.holds) == n {
					break
				}
			}
		}
		k.checkAndApply()
		k.write(false, false)
		if k.s.Empty() && len(k.s.Writes.changed) == 0 {
			break
		}
		if i == 9_999 {
			k.fail("it never ends: %+v", k.s.Counts())
		}
	}
	for id := range k.confirmed {
		if _, ok := k.reported[id]; !ok && !k.disk[id].State.Terminal() {
			k.fail("%s was acknowledged and never ended: %v", id, k.disk[id].State)
		}
	}
	for id, r := range k.disk {
		if !r.State.Terminal() {
			k.fail("%s is left on disk as %v", id, r.State)
		}
		if r.State == task.Succeeded && string(r.Outcome.Result) != "out of "+id {
			k.fail("%s brought %q", id, r.Outcome.Result)
		}
	}
}
