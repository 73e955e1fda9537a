package client

import (
	"context"
	"errors"
	"time"

	"reparto/internal/wire/failover"
)

// A task that may have been sent can't be sent again unless it is idempotent. So tasks are sent only
// to a balancer that has just shown that it runs: by outcomes, or else by answering a ping, which is
// an empty frame. If a ping gets no answer, the stream is stalled, and retired as after a GOAWAY. Its
// tasks stay on it, since the balancer may only have paused.

// errStalled is why a stalled stream accepts no more tasks.
var errStalled = errors.New("the stream does not answer")

// stallTick is the unit in which watchStall counts.
const stallTick = 250 * time.Millisecond

// liveness is what a session knows about whether its balancer runs. Client.mu guards it.
type liveness struct {
	answers bool          // the balancer answers pings
	alert   chan struct{} // holds a token that wakes watchStall
	dormant bool          // watchStall waits for that token
	sinceFrame
}

// sinceFrame is what has happened since the balancer's last frame.
type sinceFrame struct {
	expecting bool  // tasks were sent or held
	bytes     int64 // of the tasks that were sent
	holding   bool  // tasks wait for the next frame
	pinged    bool
	pingDue   bool // the writer has yet to send it
	ticks     int  // since the ping
	stalled   bool // the ping is overdue
}

// holds reports whether a task of this size must wait for a sign of life. If not, it counts as sent.
func (s *session) holds(size int64, stale bool) bool {
	if !s.answers {
		return false
	}
	if s.expecting = true; s.dormant {
		s.dormant = false
		signal(s.alert)
	}
	if stale {
		s.holding = true
		s.ping()
		return true
	}
	s.bytes += size
	return false
}

func (s *session) stale(now time.Time) bool { return now.Sub(s.heard) >= failover.Trust }

func (s *session) ping() {
	if !s.pinged {
		s.pinged, s.pingDue = true, true
	}
}

// hear records that a frame has arrived.
func (s *session) hear() {
	if s.holding {
		s.streams.wake()
	}
	s.received, s.heard, s.sinceFrame = true, time.Now(), sinceFrame{}
}

// watchStall returns a channel that is closed when the stream has stalled.
func (st *streams) watchStall(ctx context.Context, s *session) <-chan struct{} {
	stalled := make(chan struct{})
	if !s.answers {
		return stalled
	}
	st.running.Go(func() {
		for s.awaitOverduePing(ctx) {
			st.failover.Check(ctx) // may retire the stream too, by leaving its connection
			st.mu.Lock()
			stillStalled := s.stalled
			st.mu.Unlock()
			if stillStalled {
				close(stalled)
				return
			}
		}
	})
	return stalled
}

// awaitOverduePing blocks until a ping has had no answer for too long. It returns false if the
// stream is retired or ctx ends first. It counts ticks, like watchSilence.
func (s *session) awaitOverduePing(ctx context.Context) bool {
	st := s.streams
	tick := time.NewTimer(stallTick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.alert:
			tick.Reset(stallTick)
			continue
		case <-s.over:
			return false
		case <-ctx.Done():
			return false
		}
		st.mu.Lock()
		if s.pinged {
			s.ticks++
		} else if s.expecting && s.stale(time.Now()) {
			s.ping()
			st.wake()
		}
		overdue := time.Duration(s.ticks)*stallTick >= failover.Patience(s.bytes)
		s.stalled = overdue
		if s.dormant = !s.expecting; !s.dormant {
			tick.Reset(stallTick)
		}
		st.mu.Unlock()
		if overdue {
			return true
		}
	}
}

// stranded reports whether a task is on a stalled stream, and may be sent again.
func (k *call) stranded() bool { return k.sent && k.task.Idempotent && k.on.stalled }

// anyStranded reports whether a task is. The caller holds mu.
func (st *streams) anyStranded() bool {
	for k := range st.inFlight.table.All() {
		if k.stranded() {
			return true
		}
	}
	return false
}

// rescue takes stranded tasks back, if the new session's balancer is another one.
// The caller holds mu.
func (st *streams) rescue(to *session) {
	var again []*call
	for k := range st.inFlight.table.All() {
		if k.stranded() && k.on.serverID != to.serverID {
			st.cancelSent(k)
			k.sent, k.since = false, time.Now()
			again = append(again, k)
		}
	}
	if again != nil {
		st.inFlight.pending = append(again, st.inFlight.pending...)
	}
}
