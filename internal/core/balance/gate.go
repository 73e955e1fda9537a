package balance

import (
	"container/heap"
	"time"

	"reparto/internal/core/task"
)

// rule is the limits of a function as a whole, or those of each of its keys.
type rule struct {
	maxRunning int           // 0: no limit
	interval   time.Duration // between two tokens; 0: no limit
	tolerance  time.Duration // the time to earn the burst, less one token
	alone      bool          // one attempt runs at a time, as in a line; unlike maxRunning, it refuses no task
}

func newRule(maxRunning int, r task.Rate) rule {
	return rule{maxRunning: maxRunning, interval: r.Interval(), tolerance: time.Duration(r.EffectiveBurst()-1) * r.Interval()}
}

// gate is the use of a rule by a function or a key. While it is closed, no task behind it
// is assigned.
//
// The rate is the generic cell rate algorithm (ITU-T I.371): a token bucket that consists of
// one time. Each attempt takes a token.
type gate struct {
	// running counts the assignments, including cancelled ones that the worker has not
	// answered, and the attempts that a disconnected worker may reclaim. It changes only
	// where these begin and end, and Check counts them again.
	running   int
	throttled bool       // there is no token; Tick clears it
	urgent    urgentTurn // only of a key; as a field of keyQueue, it would cost each key 64 bytes
	timer     int32      // its place in gateTimers, from 1; 0: the bucket is full
	fullAt    time.Time  // when the bucket is full again
	lastTaker Ref        // the task that took the latest token
}

func (g *gate) closed(r *rule) bool {
	return g.throttled || r.maxRunning > 0 && g.running >= r.maxRunning || r.alone && g.running > 0
}

// tokenIn returns how long a task must wait for its token if others take theirs first.
func (g *gate) tokenIn(now time.Time, r *rule, others int) time.Duration {
	if r.interval == 0 {
		return 0
	}
	return max(0, plus(later(g.fullAt, now).Sub(now), times(r.interval, float64(others)))-r.tolerance)
}

// excess returns how many attempts must end before a task may run, if others run first.
func (g *gate) excess(r *rule, others int) int {
	if r.maxRunning == 0 {
		return 0
	}
	return max(0, g.running+others+1-r.maxRunning)
}

// convert adapts the bucket to a new rule. It lacks as many tokens as before, so that a
// change of the limits allows no extra burst.
func (g *gate) convert(now time.Time, from, to *rule) {
	if !g.fullAt.After(now) {
		return
	}
	refill := g.fullAt.Sub(now)
	if from.interval != to.interval {
		refill = times(to.interval, float64(refill)/float64(max(from.interval, 1)))
	}
	g.fullAt = now.Add(min(refill, to.tolerance+to.interval))
}

// gateTimer wakes a gate when it gets a token, or when its bucket is full.
type gateTimer struct {
	wake time.Time
	gate *gate
	fn   *function
	key  *keyQueue // nil for the gate of the function
}

// gateTimers implements heap.Interface, with the earliest timer first.
type gateTimers []gateTimer

// update sets the throttled flag and the timer of a gate from its bucket.
func (h *gateTimers) update(now time.Time, t gateTimer, r *rule) {
	g := t.gate
	token := g.fullAt.Add(-r.tolerance)
	if t.wake, g.throttled = g.fullAt, token.After(now); g.throttled {
		t.wake = token
	}
	switch pending := t.wake.After(now); {
	case pending && g.timer == 0: // heap.Push would allocate
		*h = append(*h, t)
		g.timer = int32(len(*h))
		heap.Fix(h, len(*h)-1)
	case pending:
		(*h)[g.timer-1].wake = t.wake
		heap.Fix(h, int(g.timer-1))
	case g.timer != 0:
		heap.Remove(h, int(g.timer-1))
	}
}

// take takes a token from a gate that has one.
func (h *gateTimers) take(now time.Time, t gateTimer, r *rule, by Ref) {
	if r.interval > 0 {
		t.gate.fullAt, t.gate.lastTaker = later(t.gate.fullAt, now).Add(r.interval), by
		h.update(now, t, r)
	}
}

// refund undoes take, unless another task has taken a token since: then the bucket may have
// earned this one again already, and a refund would exceed the burst.
func (h *gateTimers) refund(now time.Time, t gateTimer, r *rule, by Ref) {
	if t.gate.lastTaker == by {
		t.gate.fullAt, t.gate.lastTaker = t.gate.fullAt.Add(-r.interval), Ref{}
		h.update(now, t, r)
	}
}

func (h *gateTimers) Len() int           { return len(*h) }
func (h *gateTimers) Less(i, j int) bool { return (*h)[i].wake.Before((*h)[j].wake) }

func (h *gateTimers) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].gate.timer, all[j].gate.timer = int32(i+1), int32(j+1)
}

func (h *gateTimers) Push(x any) {
	*h = append(*h, x.(gateTimer))
	x.(gateTimer).gate.timer = int32(len(*h))
}

func (h *gateTimers) Pop() any {
	last := len(*h) - 1
	g := (*h)[last].gate
	g.timer, (*h)[last], *h = 0, gateTimer{}, (*h)[:last]
	return g
}

func (f *function) gateTimer() gateTimer { return gateTimer{gate: &f.queue.gate, fn: f} }
func (k *keyQueue) gateTimer() gateTimer { return gateTimer{gate: &k.gate, fn: k.owner.fn, key: k} }
