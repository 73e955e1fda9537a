package gate

import (
	"container/heap"
	"fmt"
	"time"

	"reparto/internal/core/balance/clock"
)

// Timers has a timer for each gate whose bucket is not full: for its next token if it has none, and
// otherwise for the time at which it is full. Owner tells the caller whose gate it is.
type Timers[Owner any] struct{ heap timerHeap[Owner] }

type timer[Owner any] struct {
	wake  time.Time
	gate  *Gate
	owner Owner
}

// Len returns the number of gates with a timer.
func (t *Timers[Owner]) Len() int { return len(t.heap) }

// Next returns the time of the first timer; zero if there is none.
func (t *Timers[Owner]) Next() time.Time {
	if len(t.heap) == 0 {
		return time.Time{}
	}
	return t.heap[0].wake
}

// Due returns the owner of a gate whose timer is due, or false. Call Update for that gate next.
func (t *Timers[Owner]) Due(now time.Time) (owner Owner, due bool) {
	if len(t.heap) == 0 || t.heap[0].wake.After(now) {
		return owner, false
	}
	return t.heap[0].owner, true
}

// Update opens or closes a gate by its bucket, and sets its timer.
func (t *Timers[Owner]) Update(now time.Time, g *Gate, r *Rule, owner Owner) {
	wake := g.fullAt
	token := g.fullAt.Add(-r.tolerance)
	g.throttled = token.After(now)
	if g.throttled {
		wake = token
	}
	switch pending := wake.After(now); {
	case pending && g.timer == 0: // heap.Push would allocate
		t.heap = append(t.heap, timer[Owner]{wake, g, owner})
		g.timer = int32(len(t.heap))
		heap.Fix(&t.heap, len(t.heap)-1)
	case pending:
		t.heap[g.timer-1].wake = wake
		heap.Fix(&t.heap, int(g.timer-1))
	case g.timer != 0:
		heap.Remove(&t.heap, int(g.timer-1))
	}
}

// TakeToken takes a token from a gate that has one. taker identifies the task, and is not 0.
func (t *Timers[Owner]) TakeToken(now time.Time, g *Gate, r *Rule, owner Owner, taker uint32) {
	if r.interval > 0 {
		g.fullAt = clock.Later(g.fullAt, now).Add(r.interval)
		g.lastTaker = taker
		t.Update(now, g, r, owner)
	}
}

// RefundToken undoes TakeToken, unless another task has taken a token since: then the bucket may have
// earned this one again already, and a refund would exceed the burst.
func (t *Timers[Owner]) RefundToken(now time.Time, g *Gate, r *Rule, owner Owner, taker uint32) {
	if g.lastTaker == taker {
		g.fullAt = g.fullAt.Add(-r.interval)
		g.lastTaker = 0
		t.Update(now, g, r, owner)
	}
}

// Check verifies that the timers are those of these gates, and that each gate without a token has one.
func (t *Timers[Owner]) Check(gates []*Gate) error {
	refilling := 0
	for _, g := range gates {
		if g.Refilling() {
			refilling++
		} else if g.throttled {
			return fmt.Errorf("nothing opens the gate %+v", *g)
		}
	}
	if refilling != len(t.heap) {
		return fmt.Errorf("%d gates have %d timers", refilling, len(t.heap))
	}
	for i, x := range t.heap {
		if int(x.gate.timer) != i+1 || x.wake.Before(t.heap[(i-1)/2].wake) {
			return fmt.Errorf("timer %d of the gates is not at its place", i)
		}
	}
	return nil
}

// timerHeap implements heap.Interface, with the earliest timer first.
type timerHeap[Owner any] []timer[Owner]

func (h *timerHeap[Owner]) Len() int           { return len(*h) }
func (h *timerHeap[Owner]) Less(i, j int) bool { return (*h)[i].wake.Before((*h)[j].wake) }

func (h *timerHeap[Owner]) Swap(i, j int) {
	all := *h
	all[i], all[j] = all[j], all[i]
	all[i].gate.timer = int32(i + 1)
	all[j].gate.timer = int32(j + 1)
}

func (h *timerHeap[Owner]) Push(x any) {
	added := x.(timer[Owner])
	*h = append(*h, added)
	added.gate.timer = int32(len(*h))
}

func (h *timerHeap[Owner]) Pop() any {
	last := len(*h) - 1
	g := (*h)[last].gate
	g.timer = 0
	(*h)[last] = timer[Owner]{}
	*h = (*h)[:last]
	return g
}
