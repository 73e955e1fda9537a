package sim

import "time"

// rush has one key of one owner send more tasks than its quota allows, and than the workers can start before their
// deadlines. It waits for a time without faults, since these excuse the checks of deadlines, priorities and quotas.
// The next fault may still meet its tasks.
func (w *world) rush() {
	c := &caller{w: w, name: "rush"}
	if w.plan.has(owners) {
		c.owner = quotaOwner
	}
	c.Client = w.dial(c.name, c.owner, 0)
	b := c.newBatch()
	d := b.dice
	sleep(w.ctx, pick(d, d.between(0, w.plan.FaultTime), w.plan.FaultTime, w.plan.FaultTime))
	w.awaitQuiet()
	for range 4 {
		sent := len(b.stories)
		for range 10 {
			s := b.newStory(plain)
			s.batch = "" // so the operator leaves it alone: a retry would move its deadline
			s.task.Key, s.task.Priority = "rush", 1+d.IntN(5)
			s.script = script{Takes: d.between(0, time.Second)}
			if d.chance(60) {
				s.task.ExpireAt = time.Now().Add(d.between(time.Second, 8*time.Second))
			}
		}
		b.enqueue(b.stories[sent:]...)
	}
}

// awaitQuiet returns when no fault or aftermath is in force, but after stallLimit at the latest.
func (w *world) awaitQuiet() {
	h := w.history
	for began := time.Now(); time.Since(began) < stallLimit; sleep(w.ctx, time.Second) {
		var quiet bool
		h.locked(func() { quiet = w.findings.quiet(span{h.now(), never}) })
		if quiet {
			return
		}
	}
}
