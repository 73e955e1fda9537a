package dispatch

import (
	"sync/atomic"
	"time"
)

// A worker on a slow link has free slots, but its tasks spend their time limits on the way there. So a session is
// congested while one of its tasks has been unsent for a second, and the core then prefers the other workers.

const (
	congestedAfter = time.Second
	// congestionCheckGap is the least time between two checks, each of which visits all sessions.
	congestionCheckGap = congestedAfter / 10
	// slowLinkWarningGap is the least time between two warnings about one session.
	slowLinkWarningGap = 10 * time.Minute
)

// congestionWatch finds the congested sessions. Dispatcher.mu guards it.
type congestionWatch struct{ nextCheck time.Time }

// check updates the sessions if that is due, and returns when to call it next. It changes only the preferences, so
// no task can start because of it.
func (w *congestionWatch) check(now time.Time, c *clock, sessions map[*session]struct{}) time.Time {
	if now.Before(w.nextCheck) {
		return w.nextCheck
	}
	var longest time.Duration
	for ses := range sessions {
		if ses.remote { // the link judges its peer
			continue
		}
		waited := c.sinceStandstill(now, ses.longestUnsent())
		longest = max(longest, waited)
		ses.core.SetCongested(waited >= congestedAfter)
		if waited >= congestedAfter {
			ses.slowLinkLog.Do(func() {
				ses.d.log.Warn("worker receives its tasks slowly: it gets more only if no other is free", "worker_id", ses.workerID,
					"waited", waited.Round(time.Millisecond), "do", "check its network, and whether its process is paused")
			})
		}
	}
	w.nextCheck = now.Add(max(congestedAfter-longest, congestionCheckGap))
	return w.nextCheck
}

// transit describes the tasks that have left a send queue, but perhaps not the balancer.
type transit struct {
	buffers atomic.Int64 // see Session.Buffered

	// sendQueue.mu guards these.
	hasTasks bool          // false once all tasks that were taken are known to have left
	queued   time.Duration // Assignment.Queued of the oldest task in the latest frame that had tasks
}

// frameTaken must be called with each frame that leaves the send queue.
func (t *transit) frameTaken(f *Frame) {
	if len(f.Assign) > 0 {
		t.hasTasks, t.queued = true, f.Assign[0].Queued
	} else if t.buffers.Load() == 0 {
		t.hasTasks = false
	}
}

// longestUnsent returns how long the oldest unsent task has waited; 0 if there is none.
func (o *sendQueue) longestUnsent() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.clock.elapsed()
	oldest := now
	isWriting := o.sending || o.transit.buffers.Load() > 0
	if isWriting && o.transit.hasTasks {
		oldest = o.transit.queued
	}
	for _, waiting := range [][]Assignment{o.pending[o.head:], o.large} {
		if len(waiting) > 0 {
			oldest = min(oldest, waiting[0].Queued)
		}
	}
	return now - oldest
}
