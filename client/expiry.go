package client

import (
	"context"
	"time"

	"reparto/gen/reason"
)

const (
	// coalesce is the least time between two scans of all tasks. While a stream accepts
	// tasks there may be many, and it is sweep.
	coalesce = 5 * time.Millisecond
	sweep    = 100 * time.Millisecond
	// grace is how long to wait for the balancer's own outcome after a task's time limit.
	// After that the connection counts as half open: it reports no error, but nothing
	// arrives.
	grace = time.Second
)

// expireLate fails tasks that have waited too long for a stream, and those without an
// outcome after their time limit. It blocks until ctx ends.
func (st *streams) expireLate(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		var alarm <-chan time.Time
		if next := st.expire(); !next.IsZero() {
			timer.Reset(max(time.Until(next), coalesce))
			alarm = timer.C
		}
		select {
		case <-alarm:
		case <-st.expiryChanged:
		case <-ctx.Done():
			return
		}
	}
}

// expire fails the tasks that are due, and returns when to scan again; zero if no task
// has a limit.
func (st *streams) expire() time.Time {
	now := time.Now()
	st.mu.Lock()
	st.nextExpiry = time.Time{}
	over := st.inFlight.fail(func(k *call) error {
		end := st.expiry(k)
		switch {
		case end.IsZero():
			return nil
		case now.Before(end):
			if st.nextExpiry.IsZero() || end.Before(st.nextExpiry) {
				st.nextExpiry = end
			}
			return nil
		case k.sent:
			st.cancelSent(k)
			return st.errUnanswered(k.task.ID)
		case k.lingers != nil:
			return errFateUnknown(k.task.ID, k.lingers.broke)
		case st.accepting:
			return st.errExpired(k.task.ID, "before "+st.target+" took it")
		case end.Equal(k.deadline):
			return st.errExpired(k.task.ID, "while there was no connection to "+st.target+": "+messageOf(st.lastErr))
		}
		return st.errNoConnection(k.task.ID, st.lastErr)
	})
	st.inFlight.compactIfWorthIt()
	next := st.nextExpiry
	if st.accepting && !next.IsZero() && next.Before(now.Add(sweep)) {
		next = now.Add(sweep)
	}
	st.mu.Unlock()
	release(over)
	return next
}

// expiry returns when the Client fails a task; zero if only the balancer limits it. The
// caller holds mu.
func (st *streams) expiry(k *call) time.Time {
	switch {
	case !k.sent && !st.accepting && k.method != nil: // Conn makes a plain call instead of waiting
		return k.since
	case !k.sent && !st.accepting:
		return st.connectDeadline(k)
	case k.deadline.IsZero():
		return time.Time{}
	}
	return k.deadline.Add(grace)
}

// disconnected records that no stream accepts tasks: pending tasks begin to wait for one.
// The caller holds mu.
func (st *streams) disconnected(err error, now time.Time) {
	had := st.accepting
	st.accepting = false
	st.refusedBy(err, now)
	if !had {
		return
	}
	for _, k := range st.inFlight.pending {
		if k.since.IsZero() {
			k.since = now
		}
	}
}

// refusedBy records why there is no stream. The caller holds mu.
func (st *streams) refusedBy(err error, now time.Time) {
	if st.lastErr = err; err != nil && fromStatus(err).Reason == string(reason.Draining) {
		st.drainedAt = now
	}
}

// connectDeadline returns when a task that waits for a stream fails.
func (st *streams) connectDeadline(k *call) time.Time {
	end := k.since.Add(st.opt.connectTimeout)
	if !st.drainedAt.Before(k.since) {
		end = k.since.Add(max(st.opt.connectTimeout, st.opt.restartTimeout))
	}
	if !k.deadline.IsZero() && k.deadline.Before(end) {
		return k.deadline
	}
	return end
}

// scheduleExpiry makes expireLate scan in time for this task. The caller holds mu.
func (st *streams) scheduleExpiry(k *call) {
	if !st.accepting && k.since.IsZero() {
		k.since = time.Now()
	}
	end := st.expiry(k)
	if !end.IsZero() && (st.nextExpiry.IsZero() || end.Before(st.nextExpiry)) {
		st.nextExpiry = end
		signal(st.expiryChanged)
	}
}
