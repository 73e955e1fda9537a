package balance

import (
	"math"
	"time"
)

// demand returns how many slots the tasks of f would occupy if there were enough workers. A task that
// another balancer has handed over counts there. It costs a step for each key if f has limits.
func (s *State) demand(now time.Time, f *function) int {
	q := &f.queue
	if f.paused || f.loading {
		return q.gate.running
	}
	assignable := func(b *backlog) int {
		if s.changes.storeDown {
			return b.submitted
		}
		return b.len
	}
	l := q.limits
	if l == nil {
		return q.gate.running + assignable(&q.backlog)
	}
	more := 0
	for _, k := range q.waiting {
		more += min(assignable(&k.backlog), k.room(now, k.rule, l.service.mean))
	}
	return q.gate.running + min(more, q.gate.room(now, &l.whole, l.service.mean))
}

// room returns how many further attempts a rule lets run beside the present ones, if each takes so
// long. For a rate, that is its tokens, or what it keeps busy in the long run.
func (g *gate) room(now time.Time, r *rule, takes time.Duration) int {
	most := math.MaxInt32
	if r.interval > 0 {
		tokens := int((r.tolerance + r.interval - later(g.fullAt, now).Sub(now)) / r.interval)
		most = max(g.running+tokens, int(min(takes/r.interval, math.MaxInt32)))
	}
	if r.maxRunning > 0 {
		most = min(most, r.maxRunning)
	}
	if r.alone {
		most = min(most, 1)
	}
	return max(most-g.running, 0)
}

// busyTime sums the time for which answered attempts held their slots, in the present minute and the
// one before. A look at one moment would miss quick tasks.
type busyTime struct {
	since             time.Time // the start of the present minute
	previous, present time.Duration
}

func (b *busyTime) add(now time.Time, took time.Duration) {
	elapsed := b.advance(now)
	b.present += max(min(took, elapsed), 1)
	b.previous += min(max(took-elapsed, 0), time.Minute)
}

// advance returns how much of the present minute has passed.
func (b *busyTime) advance(now time.Time) time.Duration {
	switch elapsed := now.Sub(b.since); {
	case elapsed < time.Minute:
		return max(elapsed, 0)
	case elapsed < 2*time.Minute:
		*b = busyTime{since: b.since.Add(time.Minute), previous: b.present}
		return elapsed - time.Minute
	}
	*b = busyTime{since: now}
	return 0
}

// slots returns how many slots were busy on average, rounded, but at least 1 if any was.
func (b *busyTime) slots(now time.Time) int {
	window := time.Minute + b.advance(now)
	busy := b.previous + b.present
	return int(max((busy+window/2)/window, min(busy, 1)))
}
