package balance

import (
	"math"
	"time"

	"reparto/internal/core/balance/gate"
)

// A worker with more slots than it can serve at once has a queue of its own, for example before a lock. Under
// overload the calls then time out inside the worker, where the balancer can't reorder them. The balancer only reports
// that: if it used fewer slots after timeouts, a few calls that hang would throttle a healthy pool.

const (
	busyWorker  = 4   // an attempt may queue inside its worker if it begins beside so many others
	slotsWindow = 100 // so many calls are judged together
)

// slotsCheck compares the run times of a function at idle and at busy workers.
type slotsCheck struct {
	alone     gate.ServiceTime // of the successes that began at an idle worker
	latest    [8]time.Duration // of the latest successes, by their number
	successes uint
	// perCall is the run time of the slowed successes, divided by the tasks that their worker had at their start.
	perCall gate.ServiceTime

	calls int // those that have ended in the present window
	lost  int // those of them that took far longer at a busy worker, and timed out

	patience time.Duration // how long the latest of these took, from its arrival
}

// learn counts an attempt, and reports whether it completes a window that shows too many slots.
func (c *slotsCheck) learn(end *attemptEnd) bool {
	if end.verdict == succeeded {
		c.latest[c.successes%uint(len(c.latest))] = end.ran
		c.successes++
		if end.entry.beside == 0 {
			c.alone.Add(end.ran, false)
		}
		c.learnPerCall(end)
	}
	if !end.entry.isCall() {
		return false
	}
	c.calls++
	if end.timedOutInWorkersQueue() && end.ran > 3*c.alone.Mean {
		c.lost++
		c.patience = end.session.joined.Add(end.ended()).Sub(end.entry.accepted)
	}
	if c.calls < slotsWindow {
		return false
	}
	mostWereLost := c.lost > slotsWindow/2
	c.calls, c.lost = 0, 0
	return mostWereLost && c.slowsDown()
}

// learnPerCall counts a success that has waited inside its worker. Once calls time out there, the worker may skip those
// ahead, so later successes would make it look faster than it is.
func (c *slotsCheck) learnPerCall(end *attemptEnd) {
	wasSlowed := c.alone.Mean > 0 && end.entry.beside > 0 && end.ran > 2*c.alone.Mean
	if wasSlowed && end.entry.fn.timeoutsInWorkers == 0 {
		c.perCall.Add(end.ran/(time.Duration(end.entry.beside)+1), false)
	}
}

// runAtOnce estimates how many calls so many workers really run at once. It is at least one for each.
func (c *slotsCheck) runAtOnce(workers int) int {
	each := 1.0
	if c.perCall.Mean > 0 {
		each = max(each, float64(c.alone.Mean)/float64(c.perCall.Mean))
	}
	return int(math.Round(each)) * max(workers, 1)
}

// timedOutInWorkersQueue reports whether the attempt seems to have spent its time in a queue inside its worker.
func (end *attemptEnd) timedOutInWorkersQueue() bool {
	timedOut := end.outlivedCaller() || end.verdict == tooSlow
	return timedOut && end.entry.beside >= busyWorker && end.entry.fn.slotsCheck.slowsDown()
}

// slowsDown reports whether the latest successes took over twice as long as those at an idle worker.
func (c *slotsCheck) slowsDown() bool { return c.alone.Mean > 0 && c.latestMean() > 2*c.alone.Mean }

// latestMean returns the mean time of the latest successes. There must be one.
func (c *slotsCheck) latestMean() time.Duration {
	var sum time.Duration
	for _, ran := range c.latest {
		sum += ran
	}
	return sum / time.Duration(min(c.successes, uint(len(c.latest))))
}
