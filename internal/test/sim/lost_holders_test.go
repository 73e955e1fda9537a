package sim

import (
	"context"
	"slices"
	"time"

	"reparto/client"
)

// This file makes the seeds cancel a task whose handler still runs for a dead balancer. Chance seldom gives a case that
// checkCancelArrives can judge: the operator cancels most handlers before their balancer dies, a balancer that returns
// gets its attempts back, and each further fault moves the time by which the cancel is due.

// fitLostHolders gives the plan a second balancer, which adopts the tasks well within the claim window. It removes the
// feature if others end the balancers by themselves.
func (p *plan) fitLostHolders(d dice) {
	if slices.ContainsFunc([]feature{replicas, setbacks, merges, deploys}, p.has) {
		p.remove(lostHolders)
		return
	}
	p.several(d)
	p.Lease = min(p.Lease, 8*time.Second)
}

// cancelAfterAdoption kills the balancer of a running task, and cancels the task once another balancer has adopted it.
// It returns when the dead balancer is about to start again.
func (w *world) cancelAfterAdoption(ctx context.Context) {
	h, d := w.history, diceOf(w.plan.Seed, "cancel after adoption")
	// Without a batch, the operator does not choose the task.
	s := &story{id: "adopted", script: script{Takes: 40 * time.Second, Outlasts: d.between(0, 5*time.Second)}}
	s.task = client.DurableTask{ID: s.id, Function: plain, Payload: []byte(s.id)}
	c := &caller{w: w, Client: w.dial(s.id, "ops", d.IntN(w.plan.Balancers))}
	c.enqueue(s)
	if !w.awaitHistory(ctx, func() bool { return len(s.attempts) > 0 }) {
		return
	}
	sleep(ctx, d.between(time.Second, 3*time.Second))

	var holder *balancer
	h.locked(func() { holder = w.balancers[processNumber(s.attempts[0].delivery.from.name)] })
	downtime := w.plan.Lease + 15*time.Second
	down := h.during(func() { w.end(&holder.process, true, downtime) })
	if !w.awaitHistory(ctx, func() bool { return h.firstTakeover(span{down.to + time.Second, never}) != never }) {
		return
	}
	sleep(ctx, d.between(0, 2*time.Second))

	h.count("a task is cancelled after its adoption")
	call, cancel := context.WithTimeout(w.ctx, callLimit)
	defer cancel()
	w.actOn(call, cancelOne, s, d)
	w.awaitHistory(ctx, func() bool { return h.now() >= down.from+downtime })
}

// awaitHistory reports whether a condition has become true before the end of ctx. It holds the history's mutex for it.
func (w *world) awaitHistory(ctx context.Context, holds func() bool) (held bool) {
	for !held && sleep(ctx, 100*time.Millisecond) {
		w.history.locked(func() { held = holds() })
	}
	return held
}
