package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	"reparto/client"
	"reparto/gen/reason"
)

// A repeat is a call of Enqueue with the ID of an acknowledged task. It must change nothing, so the
// other checks don't know of it.
type repeat struct {
	span
	differs bool // in its owner or its payload
	id      string
	err     error
	read    bool // another owner got an answer to Get meanwhile
}

// otherPayload is that of a repeat that differs.
const otherPayload = "another payload"

// keepsTasks reports whether no ID becomes free again.
func (p *plan) keepsTasks() bool {
	return p.Retention > time.Hour && !slices.Contains(p.Actions, deleteOne) && !slices.Contains(p.Actions, deleteAll)
}

// repeatTasks sends unfinished tasks again, to any balancer, until ctx ends.
func (w *world) repeatTasks(ctx context.Context) {
	d, clients := diceOf(w.plan.Seed, "repeater"), map[string][]*client.Client{}
	var calls sync.WaitGroup
	defer calls.Wait()
	for sleep(ctx, d.between(0, time.Second)) {
		s := w.history.choose(cancelOne, d)
		if s == nil || s.parent != nil {
			continue
		}
		// After a setback, the ID may be free. The history could not tell the two tasks apart.
		differs := d.chance(40) && !w.plan.has(setbacks)
		t, owner, r := s.task, s.owner, &repeat{differs: differs}
		if r.differs {
			t.Payload, t.After, owner = []byte(otherPayload), client.After{}, map[string]string{"ann": "bob", "bob": "ann"}[owner]
		}
		for number := len(clients[owner]); number < w.plan.Balancers; number++ {
			clients[owner] = append(clients[owner], w.dial("repeater", owner, number))
		}
		c, late := pick(d, clients[owner]...), d.between(0, 2*w.plan.StoreLatency)
		calls.Go(func() {
			r.span = w.history.during(func() { r.id, r.err = c.Enqueue(ctx, t) })
			w.history.locked(func() { s.repeats = append(s.repeats, r) })
		})
		calls.Go(func() {
			if owner != s.owner && sleep(ctx, late) {
				_, err := c.Get(ctx, s.id)
				r.read = err == nil
			}
		})
	}
}

var repeatJoins = newCheck(oneOutcome, "a repeat joins its task, and another task of that ID is refused")

// checkRepeats: the same task joins the stored one, and a different one is refused.
func (f *findings) checkRepeats(s *story) {
	for _, r := range s.repeats {
		if !f.judges(repeatJoins, !f.storedOnce(s)) {
			continue
		}
		switch {
		case r.read:
			f.report(oneOutcome, []*story{s}, "another owner has read a task of this ID at %v", r.span)
		case r.differs && r.err == nil && r.id == s.id:
			f.report(oneOutcome, []*story{s}, "a different task of this ID was acknowledged at %v", r.span)
		case !r.differs && (r.err == nil && r.id != s.id || reasonOf(r.err) == string(reason.TaskIDConflict)):
			f.report(oneOutcome, []*story{s}, "its repeat at %v has returned %q, %v", r.span, r.id, r.err)
		}
	}
}
