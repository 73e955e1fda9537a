package balance

import (
	"fmt"
	"math"
	"time"

	"reparto/internal/core/task"
)

// payloadLimits records which tasks the members of a ring accept, by the size of their
// payloads.
//
// limit is the smallest limit that any member ever had; while the function exists, it
// only decreases. A task above it is big: it waits in separate queues, and only
// members with a limit above the ring's can get it. So a function whose workers have
// no limits, and a task that every worker accepts, cost only a comparison. A task that
// needs inputs is big too, whatever its size.
type payloadLimits struct {
	limit      int        // 0: all members accept all tasks
	inputs     bool       // the function has had a task that needs inputs
	aboveLimit roundRobin // the free members that accept more than limit, or take such a task

	byLimit     map[int]int // members by limit; nil until one has a limit
	unlimited   int         // members without a limit
	textMembers int         // members that speak the text protocol
	// waitUntil is the time until which a task that is too large for all members waits
	// for one that accepts it.
	waitUntil time.Time
}

// accepts reports whether a payload is within a limit; 0 is no limit.
func accepts(limit int, size int32) bool { return limit == 0 || int(size) <= limit }

// capacity says which tasks a session accepts: its limit in bytes, perhaps combined with
// noInputs and noSaves. 0 accepts all.
type capacity int64

const noInputs, noSaves capacity = 1 << 62, 1 << 61

func (ses *Session) capacity() capacity {
	c := capacity(ses.MaxPayload)
	if !ses.Notes {
		c |= noInputs
	}
	if !ses.Saves {
		c |= noSaves
	}
	return c
}

func (c capacity) bytes() int   { return int(c &^ noInputs &^ noSaves) }
func (c capacity) inputs() bool { return c&noInputs == 0 }
func (c capacity) saves() bool  { return c&noSaves == 0 }

// knows reports whether the session has the features that a task needs.
func (c capacity) knows(t *task.Task) bool {
	return (c.inputs() || !t.NeedsInputs()) && (c.saves() || !t.HasSaves)
}

func (c capacity) accepts(t *task.Task, size int32) bool {
	return accepts(c.bytes(), size) && c.knows(t)
}

// maxSize stands for all larger sizes too.
const maxSize = math.MaxInt32

// sizeOf returns the size of a task's payload and inputs.
func sizeOf(t *task.Task) int32 {
	if t.Blob != nil {
		return int32(min(t.Blob.Size+int64(t.InputBytes()), maxSize))
	}
	return int32(min(len(t.Payload)+t.InputBytes(), maxSize))
}

// selective reports whether the function may have big tasks.
func (f *payloadLimits) selective() bool { return f.limit > 0 || f.inputs }

// isBig reports whether some member may not accept a task of that size.
func (f *payloadLimits) isBig(t *task.Task, size int32) bool {
	return !accepts(f.limit, size) || t.NeedsInputs()
}

// classify is isBig for a task that the ring must find a member for.
func (r *ring) classify(t *task.Task, size int32) (big bool) {
	if big = r.isBig(t, size); big && !r.inputs && t.NeedsInputs() {
		r.inputs = true
		r.lowerLimit(r.limit)
	}
	return big
}

// takesBig reports whether a member with this capacity may accept some big task.
func (f *payloadLimits) takesBig(c capacity) bool {
	return f.limit > 0 && (c.bytes() == 0 || c.bytes() > f.limit) || f.inputs && c.inputs()
}

// memberJoined and memberLeft update the counts when a member joins or leaves.
func (f *payloadLimits) memberJoined(s *Session) {
	f.textMembers += btoi(s.Text)
	if s.MaxPayload == 0 {
		f.unlimited++
		return
	}
	if f.byLimit == nil {
		f.byLimit = map[int]int{}
	}
	f.byLimit[s.MaxPayload]++
}

func (f *payloadLimits) memberLeft(s *Session) {
	f.textMembers -= btoi(s.Text)
	if s.MaxPayload == 0 {
		f.unlimited--
		return
	}
	if f.byLimit[s.MaxPayload]--; f.byLimit[s.MaxPayload] == 0 {
		delete(f.byLimit, s.MaxPayload)
	}
}

// maxPayload returns the largest payload that any member accepts; ok is false if there
// is no limit, or no member.
func (f *payloadLimits) maxPayload() (bytes int, ok bool) {
	if f.unlimited > 0 {
		return 0, false
	}
	for limit := range f.byLimit {
		bytes = max(bytes, limit)
	}
	return bytes, bytes > 0
}

// setAboveLimit records whether the member at pos may get a big task.
func (r *ring) setAboveLimit(pos int, free bool) {
	if free && r.takesBig(r.members[pos].capacity()) {
		r.aboveLimit.set(pos)
	} else {
		r.aboveLimit.clear(pos)
	}
}

// lowerLimit lowers the ring's limit.
func (r *ring) lowerLimit(limit int) {
	r.limit = limit
	r.aboveLimit.grow(len(r.members))
	for pos := range r.members {
		r.setAboveLimit(pos, r.free.has(pos))
	}
}

// eachAboveLimit yields the free members that accept more than the limit, beginning
// with the next in turn. It may yield some of them twice.
func (r *ring) eachAboveLimit(yield func(*Session) bool) {
	for _, from := range [2]int{r.aboveLimit.cursor, 0} {
		for pos := r.aboveLimit.next(from); pos >= 0; pos = r.aboveLimit.next(pos + 1) {
			if !yield(r.members[pos]) {
				return
			}
		}
	}
}

// nextFor returns the member that is next to get a task that is big or a suspect, or
// nil.
func (r *ring) nextFor(t *task.Task, size int32, big, suspect bool) *Session {
	if !big {
		return r.nextWithoutTrial()
	}
	for ses := range r.eachAboveLimit {
		if ses.capacity().accepts(t, size) && !(suspect && ses.trial != nil) {
			return ses
		}
	}
	return nil
}

// match returns a waiting task of f and a free session that may get it; either is nil
// if there is no such pair.
func (s *State) match(f *function) (*entry, *Session) {
	ses := f.ring.next()
	if ses == nil {
		return nil, nil
	}
	e := s.next(f, allQueues, 0)
	if e == nil || !e.big && !e.suspect() {
		return e, ses
	}
	if large := f.ring.nextFor(&e.task, e.size, e.big, e.suspect()); large != nil {
		return e, large
	}
	// This task waits for a session that may get it; the tasks behind it need not.
	for ses := range f.ring.eachAboveLimit {
		if e := s.next(f, ses.acceptedQueues(f), ses.capacity()); e != nil && e.big {
			return e, ses
		} else if e != nil { // an ordinary task has its turn before the big ones
			break
		}
	}
	queues := allQueues &^ bigQueues
	if f.ring.nextWithoutTrial() == nil {
		queues &^= suspectQueues
	}
	if e = s.next(f, queues, 0); e != nil && e.suspect() {
		ses = f.ring.nextWithoutTrial()
	}
	return e, ses
}

// assignBehind assigns the tasks behind a big task that has left its queue: a session
// that did not accept that one may accept the next.
func (s *State) assignBehind(now time.Time, e *entry) {
	if e.big {
		s.assignWaiting(now, e.fn)
	}
}

// freeSessionFor is freeSession for a function with sessions that don't accept every
// task. No waiting task can be given to a free session, but a big task may have to wait
// behind another one.
func (s *State) freeSessionFor(f *function, t *task.Task, size int32) *Session {
	switch {
	case !f.ring.classify(t, size):
		return f.ring.next()
	case s.next(f, bigQueues&^suspectQueues, 0) != nil:
		return nil
	}
	return f.ring.nextFor(t, size, true, false)
}

// joinRing adds a session to those that offer f. If its limit is the smallest so far,
// the waiting tasks above it move to the queues of big tasks.
func (s *State) joinRing(now time.Time, f *function, ses *Session) (pos int) {
	f.sessions++
	pos = f.ring.join(ses)
	if f.sessions == 1 {
		f.ring.waitUntil = now.Add(s.opt.FitWait)
	}
	if limit := ses.MaxPayload; limit > 0 && (f.ring.limit == 0 || limit < f.ring.limit) {
		f.ring.lowerLimit(limit)
		for _, k := range f.queue.waiting {
			k.separateBig(limit)
			f.queue.refresh(k)
		}
		s.setBigTimers(f)
	} else if f.ring.active == 1 {
		s.setBigTimers(f)
	}
	return pos
}

// leaveRing removes a session from those that offer a function.
func (s *State) leaveRing(now time.Time, o offer) {
	f := o.fn
	before, bounded := f.ring.maxPayload()
	f.ring.leave(o.pos)
	f.sessions--
	if after, ok := f.ring.maxPayload(); ok && (!bounded || after < before) {
		f.ring.waitUntil = now.Add(s.opt.FitWait)
		s.setBigTimers(f)
	}
}

// setBigTimers updates the timers of the big tasks of f, after a change of what its
// sessions accept.
func (s *State) setBigTimers(f *function) {
	for _, k := range f.queue.waiting {
		for i, q := range k.each {
			for e := q.head; e != nil && bigQueues>>i&1 == 1; e = e.next {
				if !e.placeholder() {
					s.setTimer(e)
				}
			}
		}
	}
}

// separateBig moves tasks above the limit to the queues of big tasks, in order.
func (l *priorityQueues) separateBig(limit int) {
	for i, q := range l.each {
		if bigQueues>>i&1 == 1 {
			continue
		}
		var big []*entry
		for e := q.head; e != nil; e = e.next {
			if !accepts(limit, e.size) {
				big = append(big, e)
			}
		}
		if len(big) == 0 {
			continue
		}
		to := l.findOrAdd(i + 2*priorities)
		at := to.head
		for _, e := range big {
			l.remove(e)
			e.big = true
			for at != nil && at.before(e) {
				at = at.next
			}
			to.insertBefore(e, at)
			l.added(e)
		}
	}
}

// tooLarge reports whether e waits and every session that offers its function accepts
// only smaller payloads. It is false while there is no session, or all are draining. A
// payload in the blob store is never too large: it waits for a worker that can get it.
func (e *entry) tooLarge() bool {
	if e.state != task.Queued || !e.big || e.fn.ring.active == 0 || e.task.Blob != nil {
		return false
	}
	most, bounded := e.fn.ring.maxPayload()
	return bounded && int(e.size) > most
}

// failsAt returns when a task that is tooLarge fails.
func (e *entry) failsAt() time.Time { return later(e.fn.ring.waitUntil, e.due) }

// dueWhileQueued fails a task that is too large for every session.
func (s *State) dueWhileQueued(now time.Time, e *entry) {
	if !e.tooLarge() || e.failsAt().After(now) { // a session that accepts it has joined
		s.setTimer(e)
		return
	}
	most, _ := e.fn.ring.maxPayload()
	f := &task.Failure{
		Reason: task.ReasonPayloadTooLargeForWorker,
		Message: fmt.Sprintf("the payload has %d bytes, and every worker that offers %s accepts at most %d; start one that accepts more",
			e.size, e.fn.name, most),
	}
	if e.fn.ring.textMembers == e.fn.sessions {
		f.Reason = task.ReasonPayloadTooLargeForText
		f.Message = fmt.Sprintf("the payload has %d bytes, and the text workers, the only ones that offer %s, accept at most %d; "+
			"start a gRPC worker, or raise --legacy-worker-max-message if they read more", e.size, e.fn.name, most)
	}
	s.finish(now, e, task.Outcome{State: task.Failed, Attempt: int(e.attempt), Failure: f}, task.CancelSuperseded)
}
