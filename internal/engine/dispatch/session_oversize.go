package dispatch

import (
	"errors"
	"fmt"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/wire/remedy"
)

// ErrMessageTooLarge is why a session ended: the worker sent a message above the
// transport's limit, and the transport closed the stream.
var ErrMessageTooLarge = errors.New("the worker sent a message above max_message_bytes of its ack, which ends a stream; answer with RESULT_TOO_LARGE instead")

// Limits of the memory of such sessions.
const (
	maxOversize  = 256 // workers; above that, the oldest entry is deleted
	oversizeSpan = 10 * time.Minute
)

// oversize remembers the workers that lost their stream because of a message above the
// transport's limit. The balancer could not read that message. When the worker
// reconnects, its claims show which result was in it.
type oversize map[workerKey]*oversizeBreak

type workerKey struct{ principal, workerID string }

type oversizeBreak struct {
	at      time.Time // when the stream was last closed
	limit   int       // in bytes
	pending bool      // the worker has not reconnected yet
	// held are the tokens that the session had not answered. If the message contained a
	// result, it was for one of them.
	held map[uint64]bool
	// suspects are the tokens that the worker claimed after the previous such message.
	suspects map[uint64]bool
}

func keyOf(r *balance.Registration) workerKey { return workerKey{r.Principal, r.WorkerID} }

func (s *session) MessageTooLarge(limit int) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if !s.d.sessions.has(s) {
		return
	}
	if s.d.sessions.oversize == nil {
		s.d.sessions.oversize = oversize{}
	}
	s.d.sessions.oversize.record(s.d.now(), keyOf(&s.core.Registration), s.core.Tokens(), limit)
	s.d.endLocked(ErrMessageTooLarge, s)
}

func (s *session) Settled() []uint64 { return s.settled }

func (o oversize) record(now time.Time, key workerKey, held []uint64, limit int) {
	b := o.find(now, key)
	if b == nil {
		o.evictOldest()
		b = &oversizeBreak{}
		o[key] = b
	}
	b.at, b.limit, b.pending = now, limit, true
	b.held = make(map[uint64]bool, len(held))
	for _, token := range held {
		b.held[token] = true
	}
}

func (o oversize) find(now time.Time, key workerKey) *oversizeBreak {
	b := o[key]
	if b != nil && now.Sub(b.at) >= oversizeSpan {
		delete(o, key)
		return nil
	}
	return b
}

func (o oversize) evictOldest() {
	if len(o) < maxOversize {
		return
	}
	var oldest workerKey
	for key, b := range o {
		if first := o[oldest]; first == nil || b.at.Before(first.at) {
			oldest = key
		}
	}
	delete(o, oldest)
}

// findCulprit finds the claim with the result that can't be sent, if there is one.
//
// If the worker claims a single finished task, its result was in the message. If it
// claims several, all are granted the first time, since the worker sends the results
// again in the order of the claims. So if that closes the stream again, the culprit is
// the first of those that it claims again. If no claimed task is finished, and the worker
// claims all that the session held, the claims are not granted a second time: other
// workers get the tasks.
func (o oversize) findCulprit(now time.Time, r *balance.Registration) (culprit *balance.Claim, limit int) {
	b := o.find(now, keyOf(r))
	if b == nil || !b.pending {
		return nil, 0
	}
	b.pending = false
	claimed := make(map[uint64]bool, len(b.held))
	var finished, running []*balance.Claim
	for i := range r.Running {
		c := &r.Running[i]
		if !b.held[c.Token] || claimed[c.Token] { // already answered, or a duplicate
			continue
		}
		claimed[c.Token] = true
		if c.Finished {
			finished = append(finished, c)
		} else {
			running = append(running, c)
		}
	}
	for _, c := range finished {
		if len(finished) == 1 || b.suspects[c.Token] {
			culprit = c
			delete(claimed, c.Token)
			break
		}
	}
	if len(finished) == 0 && len(running) == len(b.held) {
		for _, c := range running {
			c.Unwanted = b.suspects[c.Token]
		}
	}
	b.held, b.suspects = nil, claimed
	return culprit, b.limit
}

// settleOversize fails a task because its result can't be sent. The worker may discard
// the result at once. The caller holds d.mu.
func (s *session) settleOversize(now time.Time, c *balance.Claim, limit int) {
	f := &task.Failure{
		Reason: task.ReasonResultTooLarge,
		Message: fmt.Sprintf("the worker sent the result in a message of more than %d bytes, "+
			"which the balancer does not receive: return less, or %s", limit, remedy.Fit(remedy.RaiseMaxPayload)),
	}
	if s.d.trails != nil {
		s.d.trails.attemptEnded(s, c.Token, AttemptEnd{Kind: Answered, Failure: f})
	}
	s.d.log.Warn("a result was too large for a message", "task_id", c.TaskID, "worker_id", s.workerID, "limit", limit)
	s.d.state.Result(now, s.core, &Result{TaskID: c.TaskID, Attempt: c.Attempt, Token: c.Token, Failure: f})
	s.settled = []uint64{c.Token}
}
