package balance

import (
	"cmp"
	"time"

	"reparto/internal/core/balance/gate"
	"reparto/internal/core/task"
)

// The limits of a function are applied when a task is assigned. A key at its limit leaves
// the order of turns with all its tasks, and returns when an attempt ends or a token is due.
// No task is queued again for that. Foreign tasks count only at their owner.

// functionLimits are the limits of a function that has any.
type functionLimits struct {
	task.FunctionLimits
	whole, perKey gate.Rule
	service       gate.ServiceTime
	onlyBalancing bool // it has nothing but Balance and MaxWait
}

// isLimited reports whether f has limits beside Balance and MaxWait. These two must not change what is accepted or
// stored.
func (f *function) isLimited() bool { return f.queue.limits != nil && !f.queue.limits.onlyBalancing }

// gateOwner is the function or the key that a gate belongs to.
type gateOwner struct {
	fn  *function
	key *keyQueue // nil for the gate of the function
}

func (k *keyQueue) gateOwner() gateOwner { return gateOwner{k.owner.fn, k} }

// ruleOf returns the rule of a key; nil if l is.
func (l *functionLimits) ruleOf(key string) *gate.Rule {
	switch {
	case l == nil:
		return nil
	case !l.LimitsByPattern():
		return &l.perKey
	}
	r := gate.NewRule(l.OfKey(key))
	r.Alone = l.perKey.Alone
	return &r
}

// LimitFunction replaces the limits of a function; zero limits remove them. They must be
// valid. They apply to waiting tasks too, and running attempts count against them and
// continue. A change costs a step for each key of the function, and for each task if it
// begins or ends lines, or changes MaxWait.
func (s *State) LimitFunction(now time.Time, name string, l task.FunctionLimits) {
	if was := s.FunctionLimits(name); was.Equal(&l) {
		return
	}
	f, from := s.function(name), functionLimits{}
	q := &f.queue
	if q.limits != nil {
		from = *q.limits
	}
	to := &functionLimits{
		FunctionLimits: l, whole: gate.NewRule(l.MaxRunning, l.Rate), perKey: gate.NewRule(l.KeyMaxRunning, l.KeyRate),
		service: from.service, onlyBalancing: l.WithoutBalancing().IsZero(),
	}
	to.perKey.Alone = l.Lined()
	q.limits = to
	if l.IsZero() {
		q.limits = nil
	}
	q.gate.Convert(now, &from.whole, &to.whole)
	s.gateTimers.Update(now, &q.gate, &to.whole, gateOwner{fn: f})
	for k := range q.keys {
		weight := q.weight(k.name)
		if k.classes != 0 {
			k.owner.turns.weights += int(weight - k.weight)
		}
		k.weight = weight
		r := to.ruleOf(k.name)
		k.Convert(now, cmp.Or(k.rule, &from.perKey), r)
		s.gateTimers.Update(now, &k.Gate, r, k.gateOwner())
		k.rule = r
		if q.limits == nil {
			k.rule = nil
		}
		if k.len == 0 { // it gets no turn, but may have tasks in an overflow
			q.refresh(k)
		}
		q.dropIfIdle(k)
	}
	for _, k := range q.activeKeys { // not in the order of a map: the same facts must give the same turns
		q.refresh(k)
	}
	if l.Balance != from.Balance {
		f.ring.SetBalance(l.Balance, (*Session).describe)
	}
	if l.MaxWait != from.MaxWait {
		s.setMaxWaitTimers(f)
	}
	s.deferAssigning()
	if l.IsZero() {
		s.Orphans.unplace(f)
	}
	s.KeepLatest.track(now, f)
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
func (s *fairQueue) closed() bool { return s.limits != nil && s.gate.Closed(&s.limits.whole) }

// keyClosed reports whether a key is at a limit of its own.
func (s *fairQueue) keyClosed(k *keyQueue) bool {
	return s.limits != nil && k.Closed(k.rule) || k.name == overflowKey
}

// limitsDelay reports whether a limit keeps a new task from running now.
func (s *fairQueue) limitsDelay(t *task.Task) bool {
	k := s.findKey(t.Owner, t.Key)
	return s.closed() || k != nil && (s.keyClosed(k) || k.line != nil && t.Durable != nil)
}

// countAttempt counts a new attempt against the limits of a key and its function.
func (s *State) countAttempt(now time.Time, k *keyQueue, e *entry) {
	f := e.fn
	k.Begin()
	f.queue.gate.Begin()
	if l := f.queue.limits; l != nil {
		s.gateTimers.TakeToken(now, &f.queue.gate, &l.whole, gateOwner{fn: f}, e.ref.Generation)
		s.gateTimers.TakeToken(now, &k.Gate, k.rule, k.gateOwner(), e.ref.Generation)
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
	k.Begin()
	q.gate.Begin()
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
	k.End()
	q.gate.End()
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
	s.gateTimers.RefundToken(now, &q.gate, &q.limits.whole, gateOwner{fn: e.fn}, e.ref.Generation)
	if k := q.findKey(e.task.Owner, e.task.Key); k != nil {
		s.gateTimers.RefundToken(now, &k.Gate, k.rule, k.gateOwner(), e.ref.Generation)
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
		if f := s.pending.reopened[i]; f.ring.HasFree() {
			s.assignWaiting(now, f)
		}
	}
}

// wakeGates opens the gates that have got a token, and drops idle keys with full buckets.
func (s *State) wakeGates(now time.Time) {
	for t, due := s.gateTimers.Due(now); due; t, due = s.gateTimers.Due(now) {
		if q := &t.fn.queue; t.key == nil {
			s.gateTimers.Update(now, &q.gate, &q.limits.whole, t)
		} else {
			s.gateTimers.Update(now, &t.key.Gate, t.key.rule, t)
			q.refresh(t.key)
			q.dropIfIdle(t.key)
		}
		s.assignWaiting(now, t.fn)
	}
}
