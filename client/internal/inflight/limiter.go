package inflight

import "slices"

// Limiter limits how many tasks are in flight. It must not be used concurrently.
//
// A task counts until it has its outcome and its callback has returned. So slow callbacks
// block the callers instead of filling memory. A callback that submits a task must not
// wait for callbacks: for it, only tasks without an outcome count, and it has priority.
type Limiter struct {
	Bound int // set it before the first call; later call Resize

	unfinished int             // tasks without an outcome
	calling    int             // tasks with an outcome and a callback that has not returned
	waiting    []chan struct{} // in order of arrival; each is closed and removed when admitted
	next       []chan struct{} // likewise, for callbacks
	closed     bool
}

// Unfinished returns the number of tasks without an outcome, Calling that of tasks with a
// callback that has not returned, and Waiting that of blocked callers, without callbacks.
func (l *Limiter) Unfinished() int { return l.unfinished }
func (l *Limiter) Calling() int    { return l.calling }
func (l *Limiter) Waiting() int    { return len(l.waiting) }

// Acquire admits a task and returns nil, or returns a channel that is closed when the
// task is admitted. next is true if a callback submits the task.
func (l *Limiter) Acquire(next bool) chan struct{} {
	free := len(l.waiting) == 0 && l.unfinished+l.calling < l.Bound || next && l.unfinished < l.Bound
	if l.closed || free && len(l.next) == 0 {
		l.unfinished++
		return nil
	}
	turn := make(chan struct{})
	if next {
		l.next = append(l.next, turn)
	} else {
		l.waiting = append(l.waiting, turn)
	}
	l.admit()
	return turn
}

// Call counts a task that waits for its callback, until Return.
func (l *Limiter) Call() { l.calling++ }

// Release reports that a task has its outcome.
func (l *Limiter) Release() {
	l.unfinished--
	l.admit()
}

// Return reports that n callbacks have returned.
func (l *Limiter) Return(n int) {
	l.calling -= n
	l.admit()
}

// Withdraw removes a caller that stops waiting. If it was admitted meanwhile, Withdraw
// releases its task.
func (l *Limiter) Withdraw(turn chan struct{}) {
	for _, queue := range []*[]chan struct{}{&l.waiting, &l.next} {
		if i := slices.Index(*queue, turn); i >= 0 {
			*queue = slices.Delete(*queue, i, i+1)
			return
		}
	}
	l.Release()
}

// Resize changes the bound. It does not affect tasks in flight.
func (l *Limiter) Resize(bound int) {
	l.Bound = bound
	l.admit()
}

// Close admits all present and future callers, regardless of the bound, so that they find
// out that the client is closed.
func (l *Limiter) Close() {
	l.closed = true
	l.admit()
}

// admit admits waiting callers, as many as the bound allows.
func (l *Limiter) admit() {
	for len(l.next) > 0 && (l.closed || l.unfinished < l.Bound) {
		l.next = l.first(l.next)
	}
	for len(l.waiting) > 0 && (l.closed || l.unfinished+l.calling < l.Bound) {
		l.waiting = l.first(l.waiting)
	}
}

// first admits the first of a queue and returns the rest.
func (l *Limiter) first(queue []chan struct{}) []chan struct{} {
	close(queue[0])
	queue[0] = nil
	l.unfinished++
	return queue[1:]
}
