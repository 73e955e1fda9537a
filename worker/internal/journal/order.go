package journal

import (
	"container/heap"
	"sync"
	"time"
)

const (
	// Patience is how long a pass waits for a call that an earlier one has made. A deploy may have removed it.
	Patience = time.Second
	// maxStalls is how often it does so.
	maxStalls = 3
	// headStart is the time that a goroutine gets to pass its outcome on, before another gets one.
	headStart = time.Millisecond
	// maxHeadStarts limits that cost, for the replayed outcomes and again for the new ones.
	maxHeadStarts = 64
)

// Order releases the outcomes of one pass singly: those of earlier passes in their order, and then the new ones. An
// outcome also waits for the calls that have preceded it, so the loser of a race gets its own only when the handler
// has acted on the winner's.
//
// The caller of each method holds the mutex. Begin, Receive and AwaitReplay release it while they block.
type Order struct {
	mu      *sync.Mutex
	journal *Journal

	past   []slot       // for each event that the journal had when the pass began
	called map[ID]int   // indices in past
	gotten map[ID]int   // likewise, of the outcomes
	within map[ID][]int // likewise, of the events inside each step
	// followers has each Failure.Then of earlier passes, and whether this pass has made that call.
	followers map[ID]bool
	// cursor is the first event that has not happened again. A stall moves it beyond missing ones.
	cursor int
	// happened has the events of this pass, if past is not empty.
	happened []item

	waiting  waiters
	arrivals int
	timer    *time.Timer
	closed   bool
	// stalledAt is when a waiter began to wait for the event at the cursor; zero if none does.
	stalledAt time.Time
	stalls    int

	// handing means that a waiter was released, and has not woken up yet.
	handing bool
	// notBefore is the end of the head start of the last outcome.
	notBefore time.Time
	// own means that the handler's own goroutine has got it, whose next call ends the head start.
	own        bool
	headStarts map[bool]int // by whether they have delayed a new outcome
}

type slot struct {
	passed bool
	// coming means that the call is open, and will have this outcome soon.
	coming bool
	// redone means that the call does its work again, so its outcome may take any time.
	redone bool
}

// NewOrder returns the order of a pass that has not begun.
func NewOrder(mu *sync.Mutex, j *Journal) *Order {
	o := &Order{mu: mu, journal: j, past: make([]slot, len(j.events)), headStarts: map[bool]int{}}
	if len(j.events)+len(j.failures) == 0 {
		return o
	}
	o.called = make(map[ID]int, len(j.events)/2)
	o.gotten = make(map[ID]int, len(j.events)/2)
	o.within = map[ID][]int{}
	o.followers = make(map[ID]bool, len(j.failures))
	for _, f := range j.failures {
		o.followers[f.Then] = false
	}
	for i, event := range j.events {
		switch event.op {
		case opCalled:
			o.called[event.call] = i
		case opReceived:
			o.gotten[event.call] = i
		default:
			o.past[i].passed = true
		}
		for _, outer := range event.inside {
			o.within[outer] = append(o.within[outer], i)
		}
	}
	return o
}

// Call notes that the handler makes a call inside these steps, and reports whether an earlier pass has, too. own
// means that the call comes from the handler's own goroutine.
func (o *Order) Call(call ID, inside []ID, own bool) (known bool) {
	if o.own && own {
		o.notBefore = time.Time{}
	}
	if _, follows := o.followers[call]; follows {
		o.followers[call] = true
	}
	at, known := o.called[call]
	if known && at < o.cursor && o.stalls < maxStalls {
		o.moveCursor(at) // it was only late
	}
	o.happen(item{op: opCalled, call: call, inside: inside}, at, known)
	o.advance()
	return known
}

func (o *Order) happen(event item, at int, known bool) {
	if known {
		o.past[at].passed = true
		event.marks = o.journal.events[at].marks
	} else {
		event.marks = len(o.journal.marks.names)
		o.journal.addEvent(event)
	}
	if len(o.past) > 0 {
		o.happened = append(o.happened, event)
	}
}

// MadeAgain reports whether this pass has made the Failure.Then of an earlier one.
func (o *Order) MadeAgain(then ID) bool { return o.followers[then] }

// Replay notes that a call has its outcome from an earlier pass. Later outcomes wait for that without a limit.
func (o *Order) Replay(call ID) {
	if at, known := o.gotten[call]; known {
		o.past[at].coming = true
	}
	o.PassInside(call)
}

// PassInside notes that the function of a step makes no further call.
func (o *Order) PassInside(call ID) {
	for _, at := range o.within[call] {
		o.past[at].passed = true
	}
	delete(o.within, call)
	o.advance()
}

// Begin blocks until all that has preceded a call has happened again. If the call had an outcome, that keeps its
// place unless it delays others for long.
func (o *Order) Begin(call ID) {
	if at, known := o.gotten[call]; known && at < o.cursor {
		o.Void(call)
	} else if known {
		o.past[at] = slot{redone: true}
	}
	o.await(o.indexIn(o.called, call), false)
}

// Void notes that the outcome of a call, if it had one, will not come at its place.
func (o *Order) Void(call ID) {
	if at, known := o.gotten[call]; known {
		o.void(at)
		o.advance()
	}
}

func (o *Order) void(at int) {
	delete(o.gotten, o.journal.events[at].call)
	o.past[at] = slot{passed: true}
	o.journal.void(at)
}

// Receive blocks until it is the turn of a call's outcome. The arguments are as for Call.
func (o *Order) Receive(call ID, inside []ID, own bool) {
	if at, known := o.gotten[call]; known {
		o.past[at].redone = false
	}
	o.PassInside(call)
	o.await(o.indexIn(o.gotten, call), true)
	if o.closed {
		return
	}
	at, known := o.gotten[call]
	o.happen(item{op: opReceived, call: call, inside: inside}, at, known)
	if o.journal.parallel || !own {
		o.notBefore, o.own = time.Now().Add(headStart), own
	}
	o.advance()
}

func (o *Order) indexIn(indices map[ID]int, call ID) int {
	if at, known := indices[call]; known {
		return at
	}
	return len(o.past)
}

// Has reports whether the outcome of a call has a place from an earlier pass.
func (o *Order) Has(call ID) bool {
	_, known := o.gotten[call]
	return known
}

// AwaitReplay blocks until the events of earlier passes have happened again, or are given up.
func (o *Order) AwaitReplay() { o.await(len(o.past), false) }

// Replaying reports whether events of earlier passes are still expected.
func (o *Order) Replaying() bool { return o.cursor < len(o.past) }

// Close releases all waiters, now and later.
func (o *Order) Close() {
	o.closed = true
	for _, w := range o.waiting {
		close(w.turn)
	}
	o.waiting = nil
	if o.timer != nil {
		o.timer.Stop()
	}
}

// Heal replaces the journal's events with those of this pass, if it has waited in vain for some. Call it only if the
// handler has got as far as it can.
func (o *Order) Heal() {
	if o.stalls > 0 {
		o.journal.events = o.happened
		o.journal.outdated = true
	}
}

func (o *Order) await(index int, outcome bool) {
	if o.closed || index <= o.cursor && (!outcome || len(o.waiting) == 0 && !o.handing && o.notBefore.IsZero()) {
		return
	}
	o.arrivals++
	w := waiter{index: index, arrival: o.arrivals, outcome: outcome, turn: make(chan struct{})}
	heap.Push(&o.waiting, w)
	o.advance()
	o.mu.Unlock()
	<-w.turn
	o.mu.Lock()
	if outcome {
		o.handing = false
	}
}

// advance releases the waiters whose turn has come, and sets the timer for the next.
func (o *Order) advance() {
	for {
		for o.Replaying() && o.past[o.cursor].passed {
			o.moveCursor(o.cursor + 1)
		}
		if len(o.waiting) == 0 || o.handing {
			return
		}
		next := o.waiting[0]
		if next.index > o.cursor && !o.skipTo(next.index) || next.outcome && o.givesHeadStart(next) {
			return
		}
		heap.Pop(&o.waiting)
		o.handing = next.outcome
		close(next.turn)
	}
}

func (o *Order) moveCursor(to int) {
	o.cursor = to
	o.stalledAt = time.Time{}
}

// skipTo gives up the events before an index, or returns false if they may still come.
func (o *Order) skipTo(index int) bool {
	if o.past[o.cursor].coming {
		return false
	}
	if o.stalls < maxStalls {
		if o.stalledAt.IsZero() {
			o.stalledAt = time.Now()
		}
		if o.wakeAt(o.stalledAt.Add(Patience)) {
			return false
		}
		o.stalls++
	}
	for at := o.cursor; at < index; at++ {
		if o.past[at].redone {
			o.void(at)
		}
	}
	o.moveCursor(index)
	return true
}

func (o *Order) givesHeadStart(next waiter) bool {
	isNew := next.index == len(o.past)
	if o.headStarts[isNew] < maxHeadStarts && o.wakeAt(o.notBefore) {
		o.waiting[0].delayed = true
		return true
	}
	if next.delayed {
		o.headStarts[isNew]++
	}
	return false
}

// wakeAt sets the timer, unless the time has come.
func (o *Order) wakeAt(at time.Time) bool {
	left := time.Until(at)
	switch {
	case left <= 0:
		return false
	case o.timer == nil:
		o.timer = time.AfterFunc(left, o.wake)
	default:
		o.timer.Reset(left)
	}
	return true
}

func (o *Order) wake() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.advance()
}

// waiter is a goroutine that waits until the cursor has reached index.
type waiter struct {
	index, arrival int
	outcome        bool // otherwise it waits to begin
	delayed        bool // by a head start
	turn           chan struct{}
}

// waiters is a heap.
type waiters []waiter

func (w waiters) Len() int      { return len(w) }
func (w waiters) Swap(i, j int) { w[i], w[j] = w[j], w[i] }
func (w *waiters) Push(x any)   { *w = append(*w, x.(waiter)) }

func (w waiters) Less(i, j int) bool {
	if w[i].index != w[j].index {
		return w[i].index < w[j].index
	}
	return w[i].arrival < w[j].arrival
}

func (w *waiters) Pop() any {
	*w = (*w)[:len(*w)-1]
	return nil // advance has read it before
}
