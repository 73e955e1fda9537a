package balance

import (
	"cmp"
	"time"

	"reparto/internal/core/task"
)

// The limits of a function are applied when a task is assigned. A key at its limit leaves
// the order of turns with all its tasks, and returns when an attempt ends or a token is due.
// No task is queued again for that. Foreign tasks count only at their owner.

// functionLimits are the limits of a function that has any.
type functionLimits struct {
	task.FunctionLimits
	whole, perKey rule
	service       serviceTime
}

// ruleOf returns the rule of a key; nil if l is.
func (l *functionLimits) ruleOf(key string) *rule {
	switch {
	case l == nil:
		return nil
	case !l.LimitsByPattern():
		return &l.perKey
	}
	r := newRule(l.OfKey(key))
	r.alone = l.perKey.alone
	return &r
}

// LimitFunction replaces the limits of a function; zero limits remove them. They must be
// valid. They apply to waiting tasks too, and running attempts count against them and
// continue. A change costs a step for each key of the function, and for each task if it
// begins or ends lines.
func (s *State) LimitFunction(now time.Time, name string, l task.FunctionLimits) {
	if was := s.FunctionLimits(name); was.Equal(&l) {
		return
	}
	f, from := s.function(name), functionLimits{}
	q := &f.queue
	if q.limits != nil {
		from = *q.limits
	}
	to := &functionLimits{l, newRule(l.MaxRunning, l.Rate), newRule(l.KeyMaxRunning, l.KeyRate), from.service}
	to.perKey.alone = l.Lined()
	if q.limits = to; l.IsZero() {
		q.limits = nil
	}
	q.gate.convert(now, &from.whole, &to.whole)
	s.gateTimers.update(now, f.gateTimer(), &to.whole)
	for k := range q.keys {
		weight := q.weight(k.name)
		if k.classes != 0 {
			k.owner.turns.weights += int(weight - k.weight)
		}
		k.weight = weight
		r := to.ruleOf(k.name)
		k.convert(now, cmp.Or(k.rule, &from.perKey), r)
		s.gateTimers.update(now, k.gateTimer(), r)
		if k.rule = r; q.limits == nil {
			k.rule = nil
		}
		q.dropIfIdle(k)
	}
	for _, k := range q.waiting { // not in the order of a map: the same facts must give the same turns
		q.refresh(k)
	}
	s.deferAssigning()
	if l.IsZero() {
		s.unplaceOrphans(f)
	}
	s.trackRivals(now, f)
	if l.Lined() && !f.lined() {
		s.formLines(now, f)
	} else if !l.Lined() && f.lined() {
		s.dissolveLines(now, f)
	}
	s.assignWaiting(now, f)
	s.assignDeferred(now)
	s.dropIfUnused(f)
}

// FunctionLimits returns the limits of a function.
func (s *State) FunctionLimits(name string) task.FunctionLimits {
	if f := s.functions[name]; f != nil && f.queue.limits != nil {
		return f.queue.limits.FunctionLimits
	}
	return task.FunctionLimits{}
}

// closed reports whether the function as a whole is at a limit.
func (s *fairQueue) closed() bool { return s.limits != nil && s.gate.closed(&s.limits.whole) }

// keyClosed reports whether a key is at a limit of its own.
func (s *fairQueue) keyClosed(k *keyQueue) bool {
	return s.limits != nil && k.closed(k.rule) || k.name == overflowKey
}

// holdsBack reports whether a limit keeps a new task from running now.
func (s *fairQueue) holdsBack(t *task.Task) bool {
	if t.Foreign > 0 {
		return false
	}
	k := s.findKey(t.Owner, t.Key)
	return s.closed() || k != nil && (s.keyClosed(k) || k.line != nil && t.Durable != nil)
}

// countAttempt counts a new attempt against the limits of a key and its function.
func (s *State) countAttempt(now time.Time, k *keyQueue, e *entry) {
	f := e.fn
	k.running++
	f.queue.gate.running++
	if l := f.queue.limits; l != nil {
		s.gateTimers.take(now, f.gateTimer(), &l.whole, e.ref)
		s.gateTimers.take(now, k.gateTimer(), k.rule, e.ref)
		f.queue.refresh(k)
	}
}

// countEarlier counts an attempt of e that began earlier and may still run, even beyond the
// limits. It returns the argument for uncount.
func (e *entry) countEarlier() *keyQueue {
	if e.foreign() {
		return nil
	}
	q := &e.fn.queue
	k := q.findOrAddKey(e)
	k.running++
	q.gate.running++
	q.refresh(k)
	return k
}

// uncount ends an attempt that was counted for k, which may be nil. Call assignReopened
// before the fact ends.
func (s *State) uncount(k *keyQueue) {
	if k == nil {
		return
	}
	f := k.owner.fn
	q := &f.queue
	wasClosed := q.closed() || q.keyClosed(k)
	k.running--
	q.gate.running--
	if wasClosed {
		q.refresh(k)
		s.pending.reopen(f)
	}
	q.dropIfIdle(k)
}

// refundTokens returns the tokens of an attempt that no worker has got. Otherwise a task that
// a peer returns would wait for a whole interval of its rate. Call assignReopened before the
// fact ends.
func (s *State) refundTokens(now time.Time, e *entry) {
	q := &e.fn.queue
	if q.limits == nil {
		return
	}
	s.gateTimers.refund(now, e.fn.gateTimer(), &q.limits.whole, e.ref)
	if k := q.findKey(e.task.Owner, e.task.Key); k != nil {
		s.gateTimers.refund(now, k.gateTimer(), k.rule, e.ref)
		q.refresh(k)
		q.dropIfIdle(k)
	}
	s.pending.reopen(e.fn)
}

// assignReopened assigns the tasks that waited for the attempts that have ended.
func (s *State) assignReopened(now time.Time) {
	for len(s.pending.reopened) > 0 {
		s.assignWaiting(now, s.pending.takeReopened())
	}
}

// assignReopenedInTurn assigns these tasks if a worker was free all along. Otherwise the
// worker that has just answered would get every task of a function that is at its limit.
func (s *State) assignReopenedInTurn(now time.Time) {
	for i := 0; i < len(s.pending.reopened); i++ { // the list may shrink meanwhile
		if f := s.pending.reopened[i]; f.ring.next() != nil {
			s.assignWaiting(now, f)
		}
	}
}

// wakeGates opens the gates that have got a token, and drops idle keys with full buckets.
func (s *State) wakeGates(now time.Time) {
	for len(s.gateTimers) > 0 && !s.gateTimers[0].wake.After(now) {
		t := s.gateTimers[0]
		if q := &t.fn.queue; t.key == nil {
			s.gateTimers.update(now, t, &q.limits.whole)
		} else {
			s.gateTimers.update(now, t, t.key.rule)
			q.refresh(t.key)
			q.dropIfIdle(t.key)
		}
		s.assignWaiting(now, t.fn)
	}
}
