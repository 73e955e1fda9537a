package schedule

import (
	"container/heap"
	"time"
)

// Agenda is a heap of the times at which schedules need their next step. Each schedule is in
// it at most once. The zero Agenda is empty.
type Agenda struct {
	heap wakeups
	byID map[string]*wakeup
}

type wakeup struct {
	id    string
	at    time.Time
	index int
}

// Add makes a schedule due at a time, unless it is due earlier.
func (a *Agenda) Add(id string, at time.Time) {
	switch w := a.byID[id]; {
	case w == nil:
		if a.byID == nil {
			a.byID = map[string]*wakeup{}
		}
		a.byID[id] = &wakeup{id: id, at: at}
		heap.Push(&a.heap, a.byID[id])
	case at.Before(w.at):
		w.at = at
		heap.Fix(&a.heap, w.index)
	}
}

// Remove removes a schedule, if it is there.
func (a *Agenda) Remove(id string) {
	if w := a.byID[id]; w != nil {
		heap.Remove(&a.heap, w.index)
		delete(a.byID, id)
	}
}

// First returns the schedule that is due first; ok is false if there is none.
func (a *Agenda) First() (id string, at time.Time, ok bool) {
	if len(a.heap) == 0 {
		return "", at, false
	}
	return a.heap[0].id, a.heap[0].at, true
}

// wakeups implements heap.Interface.
type wakeups []*wakeup

func (h wakeups) Len() int           { return len(h) }
func (h wakeups) Less(i, j int) bool { return h[i].at.Before(h[j].at) }

func (h wakeups) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *wakeups) Push(x any) {
	w := x.(*wakeup)
	w.index, *h = len(*h), append(*h, w)
}

func (h *wakeups) Pop() any {
	last := len(*h) - 1
	w := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return w
}
