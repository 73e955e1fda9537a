package balance

import (
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// This file has what clients and workers do in the simulation of linked balancers.

func (n *node) submit() {
	n.net.tasks++
	t := &task.Task{
		ID: fmt.Sprint("t", n.net.tasks), Function: []string{"a", "b"}[n.net.rng.IntN(2)], Payload: make([]byte, n.net.rng.IntN(100)),
		Deadline: n.net.now.Add(time.Hour), MaxAttempts: 1 + n.net.rng.IntN(3), Key: randomKey(n.net.rng),
	}
	if n.net.rng.IntN(4) == 0 { // the same ID may exist at several nodes
		t.ID, t.OwnID = fmt.Sprint("own", n.net.tasks%7), true
	}
	if !n.net.calm && n.net.rng.IntN(3) == 0 {
		t.Deadline, t.AttemptTimeout = n.net.now.Add(time.Duration(n.net.rng.IntN(300))*time.Millisecond), time.Duration(n.net.rng.IntN(100))*time.Millisecond
	}
	if n.net.rng.IntN(3) == 0 {
		t.Durable = &task.Durable{TTL: time.Hour, Retention: time.Minute}
	}
	ref, joined, err := n.s.Submit(n.net.now, t)
	n.net.note("%s: submit %s: %v", n.name, t.ID, err)
	if err == nil && !joined {
		n.waiting[ref] = t.ID
		*n.s.Waiter(ref) = Waiter{Receiver: n}
	}
}

func (n *node) join(worker *linkWorker) {
	r := worker.Registration
	r.Running = worker.holds
	worker.ses = n.s.Join(n.net.now, r)
	worker.ses.Owner = worker
}

// answer makes a worker finish one of its tasks.
func (n *node) answer() {
	if len(n.workers) == 0 {
		return
	}
	worker := n.workers[n.net.rng.IntN(len(n.workers))]
	if worker.ses == nil || len(worker.holds) == 0 {
		return
	}
	i := n.net.rng.IntN(len(worker.holds))
	n.finish(worker, i, n.net.rng.IntN(8))
}

func (n *node) finish(worker *linkWorker, i, how int) {
	c := worker.holds[i]
	worker.holds = slices.Delete(worker.holds, i, i+1)
	r := &Result{TaskID: c.TaskID, Attempt: c.Attempt, Token: c.Token, Output: []byte(c.TaskID)}
	if !n.net.calm && how < 3 {
		r.Output = nil
		r.Failure = []*task.Failure{{Reason: "BROKEN"}, {Reason: "BUSY", Retry: true}, {Reason: task.ReasonCancelled, Retry: true}}[how]
	}
	n.net.note("%s: %s answers %s/%d: %v", n.name, worker.WorkerID, c.TaskID, c.Attempt, r.Failure)
	n.s.Result(n.net.now, worker.ses, r)
}

func (n *node) leaveOrJoin() {
	if len(n.workers) == 0 {
		return
	}
	worker := n.workers[n.net.rng.IntN(len(n.workers))]
	if worker.ses == nil {
		if n.net.rng.IntN(2) == 0 {
			worker.holds = nil
		}
		n.net.note("%s: %s joins with %v", n.name, worker.WorkerID, worker.holds)
		n.join(worker)
		return
	}
	l := Leaving{Session: worker.ses, Heard: n.net.now.Add(time.Duration(1-n.net.rng.IntN(20)) * time.Millisecond), Broken: n.net.rng.IntN(2) == 0}
	n.net.note("%s: %s leaves, broken %v", n.name, worker.WorkerID, l.Broken)
	worker.ses = nil
	n.s.Leave(n.net.now, l)
}
