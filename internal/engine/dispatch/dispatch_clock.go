package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// stopwatch is the time of a Dispatcher and its State. It starts at the wall-clock time
// and then follows the monotonic clock: it does not jump when the system clock is set,
// and stands still while the machine is suspended. Its times have no monotonic reading,
// so that all comparisons between them agree.
type stopwatch struct{ started time.Time }

// now is cheaper than time.Now.
func (w stopwatch) now() time.Time { return w.started.Round(0).Add(time.Since(w.started)) }

// elapsed returns the time since the start.
func (w stopwatch) elapsed() time.Duration { return time.Since(w.started) }

// at converts t, which must have a monotonic reading, to the stopwatch's time.
func (w stopwatch) at(t time.Time) time.Time { return w.started.Round(0).Add(t.Sub(w.started)) }

// real is the reverse of at.
func (w stopwatch) real(t time.Time) time.Time { return w.started.Add(t.Sub(w.started.Round(0))) }

// clock decides when the Dispatcher must do what is due, with one timer for all tasks and
// sessions. Its stopwatch never changes; Dispatcher.mu guards the times.
type clock struct {
	stopwatch
	rearm     chan struct{} // wakes run to set its timer earlier
	armed     time.Time     // when the timer fires next
	awake     time.Time     // when the clock last ran
	resumed   time.Time     // when the process last resumed after a standstill
	nextSweep time.Time     // when the sessions are checked next
}

func newClock() clock {
	return clock{stopwatch: stopwatch{time.Now()}, rearm: make(chan struct{}, 1)}
}

// run calls tick at the time that tick returned last, or earlier after wakeBy, until stop is
// closed.
func (c *clock) run(stop <-chan struct{}, tick func() time.Time) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-c.rearm:
		case <-timer.C:
		}
		timer.Reset(tick().Sub(c.now()))
	}
}

// wakeBy makes the clock run at the given time, or earlier.
func (c *clock) wakeBy(wake time.Time) {
	if wake.Before(c.armed) {
		c.armed = wake
		loop.Wake(c.rearm)
	}
}

// arm sets the next run to the next sweep or check of the wall clock.
func (c *clock) arm(now time.Time) {
	c.armed = c.nextSweep
	c.armBy(now.Add(wallCheckInterval))
}

// armBy is wakeBy for the clock's own goroutine, which is about to set the timer.
func (c *clock) armBy(wake time.Time) {
	if wake.Before(c.armed) {
		c.armed = wake
	}
}

// ran records a run of the clock. If the one before is more than longest ago, the process
// stood still, and ran returns for how long; otherwise 0.
func (c *clock) ran(now time.Time, longest time.Duration) (standstill time.Duration) {
	if since := now.Sub(c.awake); since > longest {
		c.resumed, standstill = now, since
	}
	c.awake = now
	return standstill
}

// sinceStandstill returns the part of a span up to now that follows the last standstill.
func (c *clock) sinceStandstill(now time.Time, span time.Duration) time.Duration {
	if !c.resumed.IsZero() {
		span = min(span, now.Sub(c.resumed))
	}
	return span
}

// sweepDue reports whether the sessions must be checked, which is once per interval.
func (c *clock) sweepDue(now time.Time, interval time.Duration) bool {
	if now.Before(c.nextSweep) {
		return false
	}
	c.nextSweep = now.Add(interval)
	return true
}

// now returns the time for the State. Call it only with d.mu held: otherwise the State
// could see times out of order, and a task could begin before its time.
func (d *Dispatcher) now() time.Time { return d.clock.now() }

// minClockStep is how far the wall clock must move against the stopwatch to count as set.
const minClockStep = 100 * time.Millisecond

// wallCheckInterval is the longest time between two checks of the wall clock.
const wallCheckInterval = time.Second

// checkWallClock detects that the wall clock was set, or that the machine was suspended,
// and returns the time. The caller holds d.mu and must call settle afterwards.
func (d *Dispatcher) checkWallClock() time.Time {
	before := d.now()
	wall := d.opt.WallClock()
	now := d.now()
	by := wall.Sub(now) - d.state.Clock.Ahead()
	if by.Abs() < minClockStep || now.Sub(before) > minClockStep/2 { // or the process was stopped between the readings
		return now
	}
	d.log.Warn("the system clock was set, or the machine was suspended; tasks that wait for a time of day still run then, and no time limit or retention is shorter or longer for it", "by", by)
	d.state.Stepped(now, by)
	return now
}

// deadline converts a deadline from an API layer to the stopwatch's time. It uses the
// monotonic reading if t has one, and otherwise the wall clock. The caller holds d.mu.
func (d *Dispatcher) deadline(t time.Time) time.Time {
	if t != t.Round(0) {
		return d.clock.at(t)
	}
	return t.Add(-d.state.Clock.Ahead())
}

// expiryGrace extends the deadline of a loaded task by the expiry grace if it passed
// while no balancer ran. It reports whether it did. The grace counts from the end of that time, so
// a later adoption adds none. A submitted task gets none: its caller knows that it has expired.
func (d *Dispatcher) expiryGrace(r *task.Record) bool {
	since := d.graceFrom
	if r.Deadline.After(since) || d.opt.ExpiryGrace <= 0 || r.Durable.Submitted {
		return false
	}
	if d.shared() {
		if others := d.opt.Peers.RunningSince(); !others.IsZero() && others.Before(since) {
			since = others
		}
	}
	if r.Deadline.After(since) {
		return false
	}
	r.Deadline, r.Graced = since.Add(d.opt.ExpiryGrace), true
	return true
}

// lapsed reports whether the retention of a stored task has passed.
func (d *Dispatcher) lapsed(r *task.Record) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lapsedLocked(r)
}

// lapsedLocked is lapsed for callers that hold d.mu.
func (d *Dispatcher) lapsedLocked(r *task.Record) bool {
	lapsed, _ := d.state.Clock.Lapsed(d.now(), r)
	return lapsed
}

// forgettable returns the tasks of a page of the retention index that may be deleted.
// early counts the others: they are due by the wall clock only.
func (d *Dispatcher) forgettable(ctx context.Context, page []task.Record) (expired []task.Record, early int) {
	now := d.now()
	for i := range page {
		d.mu.Lock()
		lapsed, known := d.state.Clock.Lapsed(now, &page[i])
		d.mu.Unlock()
		if !known { // the index does not contain the finishing time
			r, err := restOf(d.opt.Store.Get(ctx, page[i].ID))
			lapsed = err == nil && r != nil && (r.Damage != nil || d.lapsed(r))
		}
		if lapsed {
			expired = append(expired, page[i])
		} else {
			early++
		}
	}
	return expired, early
}
