package worker

import "time"

const (
	// deadlockAfter is how long all slots wait for the worker's own functions before the worker warns.
	deadlockAfter = 10 * time.Second
	// deadlockPause is the least time between two such warnings.
	deadlockPause = 10 * time.Minute
)

// ownCalls notices when the handlers in all slots wait for calls to functions of their own worker, which has no slot
// left for them. The pool's mutex guards it.
type ownCalls struct {
	// open counts the calls of each running job that has any.
	open map[*job]int
	// timer runs from the moment at which open has a job for each slot, until a call or a job ends. Otherwise it is nil.
	timer    *time.Timer
	warnedAt time.Time
}

// BeginCall implements callwait.Observer.
func (j *job) BeginCall(function string) (end func()) {
	p := j.pool
	if p.handlers[function] == nil && p.blobs.streams[function] == nil {
		return nil
	}
	p.countOwnCall(j, function, +1)
	return func() { p.countOwnCall(j, function, -1) }
}

// countOwnCall records that a call has begun or ended. A call may outlive its job, which then holds no slot.
func (p *pool) countOwnCall(j *job, function string, change int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if j.state != running {
		return
	}
	o := &p.ownCalls
	o.count(j, change)
	if len(o.open) < p.slots || o.timer != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(deadlockAfter, func() {
		p.mu.Lock()
		isDue := o.admitWarning(timer)
		p.mu.Unlock()
		if isDue {
			p.warnOfDeadlock(j.function, function)
		}
	})
	o.timer = timer
}

func (p *pool) warnOfDeadlock(caller, called string) {
	p.errorLog.logger().Warn(
		"all slots wait for calls to this worker's own functions, which can't start here until a slot is free",
		"slots", p.slots, "for", deadlockAfter, "function", caller, "calls", called,
		"do", "serve the called functions in another worker, call them as children with worker.Call, "+
			"or raise Options.Slots above the number of tasks that wait at once")
}

func (o *ownCalls) count(j *job, change int) {
	if o.open == nil {
		o.open = map[*job]int{}
	}
	o.open[j] += change
	if o.open[j] == 0 {
		delete(o.open, j)
	}
	if change < 0 {
		o.stopTimer()
	}
}

// drop forgets a job whose handler has returned.
func (o *ownCalls) drop(j *job) {
	if o.open[j] > 0 {
		delete(o.open, j)
		o.stopTimer()
	}
}

func (o *ownCalls) stopTimer() {
	if o.timer != nil {
		o.timer.Stop()
		o.timer = nil
	}
}

// admitWarning reports whether the timer that has fired should warn, and if so records that.
func (o *ownCalls) admitWarning(fired *time.Timer) bool {
	if fired != o.timer || time.Since(o.warnedAt) < deadlockPause {
		return false
	}
	o.warnedAt = time.Now()
	return true
}
