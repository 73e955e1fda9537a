package dispatch

import (
	"errors"

	"reparto/internal/core/crashloop"
	"reparto/internal/wire/remedy"
)

// Why a session ended. Compare with errors.Is: a cause may carry details.
var (
	// ErrLeft: the worker closed its side of the stream after a drain, or without any
	// tasks.
	ErrLeft = errors.New("the worker has left")
	// ErrBroken: the stream ended in any other way. The worker may reconnect and claim
	// its tasks.
	ErrBroken = errors.New("the worker's stream broke")
	// ErrGone is like ErrBroken, but the worker can't reconnect with the same worker_id.
	ErrGone = errors.New("the worker is gone")
	// ErrRefused: the API layer ended the session, because the worker lost its permission
	// or violated the protocol.
	ErrRefused = errors.New("the worker was refused")

	ErrReplaced    = errors.New("a newer session of the same worker_id took its place")
	ErrSilent      = errors.New("the worker has been silent for three heartbeat intervals")
	ErrSendBlocked = errors.New("the peer read nothing of what was sent to it within the send limit (--send-limit)")
	ErrClosed      = errors.New("the balancer has stopped")
)

// EndReason is the reason for the end of a session, in logs and metrics.
type EndReason string

// The reasons.
const (
	EndLeft       EndReason = "left"        // by itself
	EndDrained    EndReason = "drained"     // DrainWorker asked it to leave
	EndBroken     EndReason = "broken"      // the process, the machine or the connection failed
	EndSilent     EndReason = "silent"      // no heartbeat
	EndNotReading EndReason = "not_reading" // the stream was full for too long
	EndReplaced   EndReason = "replaced"    // a newer session has the same worker_id
	EndRefused    EndReason = "refused"     // after its registration
	EndStopping   EndReason = "stopping"    // because the balancer stops
)

// EndReasons lists all reasons.
var EndReasons = []EndReason{EndLeft, EndDrained, EndBroken, EndSilent, EndNotReading, EndReplaced, EndRefused, EndStopping}

// sessionTable holds the live sessions, and what is remembered of those that have ended.
type sessionTable struct {
	live     map[*session]struct{}
	ended    map[EndReason]int64 // counts sessions since the start
	oversize oversize            // nil until a worker has sent a message that was too large
	loops    crashloop.Detector
}

func newSessionTable() sessionTable {
	return sessionTable{live: map[*session]struct{}{}, ended: map[EndReason]int64{}}
}

// has reports whether the session has not ended.
func (t *sessionTable) has(s *session) bool {
	_, live := t.live[s]
	return live
}

// endings counts the ended sessions, with an entry for each of EndReasons.
func (t *sessionTable) endings() map[EndReason]int64 {
	counts := map[EndReason]int64{}
	for _, reason := range EndReasons {
		counts[reason] = t.ended[reason]
	}
	return counts
}

// endReason returns the reason for a session's end by its cause. The caller holds d.mu.
func (d *Dispatcher) endReason(s *session, cause error) EndReason {
	switch {
	case errors.Is(cause, ErrClosed):
		return EndStopping
	case errors.Is(cause, ErrReplaced):
		return EndReplaced
	case errors.Is(cause, ErrSilent):
		return EndSilent
	case errors.Is(cause, ErrSendBlocked):
		return EndNotReading
	case errors.Is(cause, ErrRefused):
		return EndRefused
	case d.phase.draining: // the balancer asked the worker to leave, and closes the remaining sessions
		return EndStopping
	case !errors.Is(cause, ErrLeft):
		return EndBroken
	case s.drainRequested:
		return EndDrained
	}
	return EndLeft
}

// endCures has the advice for sessions that a time limit has ended.
var endCures = map[EndReason]string{
	EndSilent:     "check the worker; if it sends large results over a slow link, raise --heartbeat",
	EndNotReading: "check the worker; if its link is very slow, raise --send-limit",
}

// recordEnd counts and logs the end of a session that held so many tasks. The caller
// holds d.mu.
func (d *Dispatcher) recordEnd(s *session, cause error, held int) {
	if s.core.Node != "" {
		d.log.Info("slots of another balancer withdrawn", "node", s.core.Node, "session_id", s.id, "held", held, "reason", cause)
		return
	}
	reason := d.endReason(s, cause)
	d.sessions.ended[reason]++
	if _, draining := s.core.Unfinished(); !draining && (reason == EndBroken || reason == EndSilent || reason == EndNotReading || reason == EndReplaced) {
		d.sessions.loops.Lost(d.now(), crashloop.Session{
			WorkerID: s.workerID, Address: s.core.Address, Functions: s.core.Functions, Joined: s.core.Joined(), Reason: string(reason),
		})
	}
	log := d.log.With("worker_id", s.workerID, "session_id", s.id, "reason", string(reason), "held", held)
	if cure, ok := endCures[reason]; ok {
		log.Warn("worker left", "error", remedy.Fit(cause.Error()), "do", remedy.Fit(cure))
	} else if reason == EndRefused || reason == EndBroken && held > 0 {
		log.Warn("worker left", "error", cause)
	} else {
		log.Info("worker left")
	}
}
