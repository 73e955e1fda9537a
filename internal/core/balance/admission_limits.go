package balance

import (
	"fmt"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/gate"
	"reparto/internal/core/task"
)

// LimitError refuses a task because of the limits of its function.
type LimitError struct {
	Reason  string // RateLimited, TooManyKeys or WouldMissDeadline
	Message string
	// RetryAfter is when the same task will probably be accepted; 0 if that is not known.
	RetryAfter time.Duration
}

func (e *LimitError) Error() string { return e.Message }

// The reasons of a LimitError, as they are sent to clients.
const (
	RateLimited       = string(reason.RateLimited)
	TooManyKeys       = string(reason.TooManyKeys)
	WouldMissDeadline = string(reason.WouldMissDeadline)
)

// admit returns a *LimitError if f does not accept a new task. free is the session that
// would get it at once, or nil.
func (ad *admission) admit(now time.Time, t *task.Task, f *function, free *Session) error {
	if t.IsForeign() {
		return nil
	}
	if t.Durable != nil {
		if !t.Deadline.After(now) {
			return nil // it expires at once
		}
		at := t.Durable.RunAt.Add(-ad.core.Clock.Ahead())
		if at.After(now) || f.debounces(t) || t.Open() > 0 || t.Manual() {
			return ad.admitDelayed(max(at.Sub(now), 0), t, f)
		}
	}
	q := &f.queue
	k := q.findKey(t.Owner, t.Key)
	if k == nil && t.Key != "" {
		if err := ad.admitKey(t, f); err != nil {
			return err
		}
	}
	if q.limits == nil || free != nil {
		return nil
	}
	if k == nil {
		k = &keyQueue{owner: q.find(t.Owner), weight: q.weight(t.Key), rule: q.limits.ruleOf(t.Key)}
	}
	if q.limits.OnLimit == task.Refuse {
		if err := f.refuseAtLimit(now, t, k); err != nil {
			return err
		}
	}
	if q.limits.Admit == task.AdmitInTime {
		return ad.refuseIfLate(now, t, f, k)
	}
	return nil
}

// admitDelayed ignores the present load, which says nothing about a later time. But a rate
// keeps a key after its task. If that can last longer than the delay, the limit of tasks does
// not bound the number of keys, so a new one must fit now. So must one with a line.
func (ad *admission) admitDelayed(delay time.Duration, t *task.Task, f *function) error {
	l := f.queue.limits
	if l == nil || t.Key == "" || f.queue.findKey(t.Owner, t.Key) != nil {
		return nil
	}
	if r := l.ruleOf(t.Key); delay >= r.RefillTime() && !f.lined() {
		return nil
	}
	return ad.admitKey(t, f)
}

// admitKey returns an error if the owner of a task may not use one more key. Only memory refuses a child in a line,
// since the runs that wait for such children may hold all keys.
func (ad *admission) admitKey(t *task.Task, f *function) error {
	childInLine := t.Parent() != nil && f.lined()
	if childInLine || f.queue.hasRoomForKey(t.Owner) {
		return nil
	}
	return &LimitError{Reason: TooManyKeys, Message: fmt.Sprintf(
		"function %s has too many keys in use: at most %d, the last for principals with few; try again later",
		f.name, ad.core.opt.MaxKeys)}
}

// refuseAtLimit returns an error if a limit would make the task wait. Queued tasks count as
// if they ran, so that busy workers don't let more tasks in than free ones.
func (f *function) refuseAtLimit(now time.Time, t *task.Task, k *keyQueue) error {
	q, l := &f.queue, f.queue.limits
	ofKey := k.waitingTasks()
	keyToken, token := k.TokenIn(now, k.rule, ofKey), q.gate.TokenIn(now, &l.whole, q.len)
	var message string
	switch {
	case keyToken > 0:
		_, rate := l.OfKey(t.Key)
		message = fmt.Sprintf("key %q of function %s is at its rate of %v", t.Key, f.name, rate)
	case token > 0:
		message = fmt.Sprintf("function %s is at its rate of %v", f.name, l.Rate)
	case k.Excess(k.rule, ofKey) > 0:
		message = fmt.Sprintf("key %q of function %s is at its limit of tasks at a time, %d",
			t.Key, f.name, k.rule.MaxRunning)
	case q.gate.Excess(&l.whole, q.len) > 0:
		message = fmt.Sprintf("function %s is at its limit of tasks at a time, %d", f.name, l.MaxRunning)
	default:
		return nil
	}
	retryAfter := max(l.wait(now, &k.Gate, k.rule, ofKey), l.wait(now, &q.gate, &l.whole, q.len))
	return &LimitError{RateLimited, message, retryAfter}
}

// wait predicts how long a gate holds a task back that has others ahead of it.
func (l *functionLimits) wait(now time.Time, g *gate.Gate, r *gate.Rule, others int) time.Duration {
	return max(g.TokenIn(now, r, others), l.service.ToFinish(g.Excess(r, others), r.MaxRunning))
}

// refuseIfLate returns an error if the task is predicted to wait for so long that it can't
// finish in time. Tasks that need not wait are never refused, so measuring goes on.
func (ad *admission) refuseIfLate(now time.Time, t *task.Task, f *function, k *keyQueue) error {
	q, l := &f.queue, f.queue.limits
	ofKey, all := ad.tasksAhead(t, q, k)
	wait := max(l.wait(now, &k.Gate, k.rule, ofKey), l.wait(now, &q.gate, &l.whole, all))
	if k.line != nil {
		wait = max(wait, l.wait(now, &k.Gate, k.rule, k.waitingTasks()), l.service.ToFinish(k.line.tasks(), 1))
	}
	if f.ring.HasWorkers() && !f.ring.HasFree() || !f.ring.HasWorkers() && f.ring.Active() > 0 && q.first != nil {
		// All slots are taken. Those that the function has now are its part of them.
		wait = max(wait, l.service.ToFinish(all+1, max(q.gate.Running(), f.ring.Active())))
	}
	// A fifth of the time is a reserve for the error of the prediction. Without it the queue
	// would stay at the very length at which a quarter of its tasks expire.
	run, left := l.service.ToFinish(1, 1), max(t.Deadline.Sub(now), 0)
	late := clock.Plus(wait, run) - (left - left/5)
	if wait == 0 || late <= 0 {
		return nil
	}
	return &LimitError{WouldMissDeadline, fmt.Sprintf(
		"the task would wait about %v and run about %v, more than four fifths of its time limit of %v; "+
			"try again later, or allow more time",
		wait.Round(time.Millisecond), run.Round(time.Millisecond), left.Round(time.Millisecond)), min(wait, late)}
}

// tasksAhead estimates how many tasks are assigned before a new one: of its key, and in all.
func (ad *admission) tasksAhead(t *task.Task, q *fairQueue, k *keyQueue) (ofKey, all int) {
	priority := t.Priority
	if priority == 0 {
		priority = task.DefaultPriority
	}
	for i, line := range k.each {
		replaced := q.limits.OnLimit == task.KeepLatest && (t.Durable != nil || durableQueues>>i&1 == 0)
		if i%priorities <= priority-task.Urgent && !replaced {
			ofKey += line.len + k.coldBehind(i)
		}
	}
	share := min(ad.core.opt.SubmitShare, 100)
	if t.Durable != nil || share <= 0 {
		return ofKey, q.position(k, ofKey)
	}
	// A backlog of durable tasks delays submitted ones only by its share of the turns.
	ofKey = min(ofKey, (k.submitted+1)*100/share-1)
	return ofKey, min(q.position(k, ofKey), (q.submitted+1)*100/share-1)
}

// position estimates how many tasks are assigned before one of k that has ofKey tasks of its
// own key ahead. It assumes that the other ready keys and owners use their turns meanwhile.
// The owner of k may be nil if that has no queue.
func (s *fairQueue) position(k *keyQueue, ofKey int) int {
	ofOwner, otherOwners, otherTasks := ofKey, s.owners, s.len
	if h := k.owner; h != nil {
		otherWeights := h.turns.weights - btoi(k.classes != 0)*int(k.weight)
		ofOwner += int(min(int64(h.len-k.len), int64(ofKey+1)*int64(otherWeights)/int64(k.weight)))
		otherOwners = s.owners - btoi(h.ready())
		otherTasks = s.len - h.len
	}
	return ofOwner + int(min(int64(otherTasks), int64(ofOwner+1)*int64(otherOwners)))
}

// measure records the time of an attempt that the worker has answered. Its function must have
// limits.
func (a *assignment) measure(took time.Duration) {
	if a.session.adopted[a.token] == nil { // a reclaimed attempt began before its assignment did
		a.key.owner.fn.queue.limits.service.Add(took, a.cancelSent)
	}
}
