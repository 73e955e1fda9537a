package balance

import (
	"fmt"
	"strings"
	"time"

	"reparto/internal/core/task"
)

// admission decides whether a new task is accepted. It changes no task.
//
//	check               all of the following
//	checkLimits         the order of the questions, the quotas, and the limits on submitted tasks
//	admit               the limits of the function: keys, rates, time (admission_limits.go)
//	checkDurableLimits  the numbers of durable tasks (admission_durable.go)
//	admitMemory         bytes of memory (admission_memory.go)
type admission struct {
	core *State

	// surplus counts warm tasks that have come in beyond Options.MaxWarmTasks without asking: by a start, an
	// adoption or a lower limit. They take none of the headroom.
	surplus int
	// lastFull is the last error of queueFull.
	lastFull *QueueFullError
}

// check returns an error if there is no room for a new task of f, which may be nil. bytes is t.Bytes(), and free is
// the session that would get the task at once, or nil.
func (ad *admission) check(now time.Time, t *task.Task, f *function, bytes int, free *Session) error {
	if err := ad.checkLimits(now, t, f, bytes, free); err != nil {
		return err
	}
	return ad.admitMemory(t, f)
}

// checkLimits returns an error if the task exceeds a limit. A task for which a session
// is free does not count as waiting.
func (ad *admission) checkLimits(now time.Time, t *task.Task, f *function, bytes int, free *Session) error {
	name := t.Function
	if f != nil && (f.isLimited() || t.Key != "") {
		if err := ad.admit(now, t, f, free); err != nil {
			return err
		}
	}
	if t.Parent() != nil {
		return ad.checkChild(t.Owner, bytes)
	}
	if t.Owner != "" {
		if err := ad.checkOwnerLimits(t.Owner, bytes); err != nil {
			return err
		}
	}
	if t.Durable != nil {
		return ad.checkDurableLimits(t, f)
	}
	if ad.core.counts.bytes+bytes > ad.core.opt.MaxBytes {
		return ad.queueFull("bytes in all tasks that wait or run", "", ad.core.opt.MaxBytes)
	}
	if free != nil {
		return nil
	}
	var all, own backlog
	var key *keyQueue
	if f != nil {
		all = f.queue.backlog
		if h := f.queue.find(t.Owner); h != nil {
			own = h.backlog
			if t.Key != "" {
				key, h.usesKeys = h.byKey[t.Key], true
			} else if h.usesKeys {
				key = &h.keyless
			}
		}
	}
	if ad.core.counts.queued+ad.core.counts.scheduled-ad.core.counts.waitingDurables() >= ad.core.opt.MaxQueuedTasks {
		return ad.queueFull("tasks waiting", "", ad.core.opt.MaxQueuedTasks)
	}
	tasks, size := ad.core.opt.MaxFunctionQueuedTasks, ad.core.opt.MaxFunctionQueuedBytes
	switch {
	case all.submitted >= tasks:
		return ad.queueFull("tasks waiting for function ", name, tasks)
	case all.submittedBytes+bytes > size:
		return ad.queueFull("bytes waiting for function ", name, size)
	case exceedsFairShare(t.Owner, own.submitted, all.submitted, tasks):
		return ad.queueFull("tasks, the last for principals with few, waiting for function ", name, tasks)
	case exceedsFairShare(t.Owner, own.submittedBytes, all.submittedBytes+bytes, size):
		return ad.queueFull("bytes, the last for principals with few, waiting for function ", name, size)
	case key != nil && exceedsKeyShare(t.Owner, key.submitted, own.submitted, tasks-all.submitted):
		return ad.queueFull("tasks, the last for keys with few, waiting for function ", name, tasks)
	case key != nil && exceedsKeyShare(t.Owner, key.submittedBytes, own.submittedBytes, size-all.submittedBytes-bytes):
		return ad.queueFull("bytes, the last for keys with few, waiting for function ", name, size)
	}
	return nil
}

// checkOwnerLimits returns an error if the task exceeds a limit of its owner.
func (ad *admission) checkOwnerLimits(owner string, bytes int) error {
	l, has := ad.core.Quotas.LimitsOf(owner), ad.core.Quotas.UsageOf(owner)
	switch {
	case l.Tasks > 0 && has.Tasks >= l.Tasks:
		return ad.ownerFull("tasks without an outcome of principal ", owner, l.Tasks)
	case l.Bytes > 0 && has.Bytes+bytes > l.Bytes:
		return ad.ownerFull("bytes in tasks without an outcome of principal ", owner, l.Bytes)
	}
	return nil
}

// checkChild returns an error if the owner of a run has no bytes left for a child. No number of tasks refuses one:
// parents that have filled it would wait for each other.
func (ad *admission) checkChild(owner string, bytes int) error {
	if quota, over := ad.core.Quotas.ChildExceeds(owner, bytes); over {
		return ad.ownerFull("bytes in tasks without an outcome of principal ", owner, quota)
	}
	return nil
}

// ownerFull returns the error for a task that exceeds a limit of its owner.
func (ad *admission) ownerFull(limit, owner string, most int) error {
	e := ad.queueFull(limit, owner, most)
	if !e.Own { // avoid a data race: the error is shared once Own is set
		e.Own = true
	}
	return e
}

// admitDependencies returns an error if a new task has more dependencies than there is room for.
func (ad *admission) admitDependencies(t *task.Task) error {
	most := max(dependenciesPerTask*ad.core.opt.MaxDurableTasks, task.MaxDependencies)
	if t.Open() > 0 && ad.core.Dependencies.open+t.Open() > most {
		return ad.queueFull("open dependencies of waiting tasks", "", most)
	}
	return nil
}

// fitsForeignReserve reports whether a foreign task gets in whatever the limits and quotas are. The tasks
// that fill these may wait for it, and its owner may have no other worker. Slots limit the number of foreign
// tasks, so only the content that is on its way to a worker counts here. One task of any size fits.
func (ad *admission) fitsForeignReserve(t *task.Task) bool {
	most := ad.core.opt.MaxBytes
	if ad.core.opt.MaxMemory > 0 {
		most = min(most, ad.core.opt.MaxMemory)
	}
	return ad.core.counts.foreignBytes == 0 || ad.core.counts.foreignBytes+foreignContent(t) <= most/16
}

// QueueFullError reports the limit that a task would exceed. Don't modify it: several
// refusals may share one value.
type QueueFullError struct {
	Limit string // e.g. "tasks waiting for function sum"
	Max   int
	// Own reports that the limit is the owner's own: tasks of others may still be
	// accepted.
	Own bool
}

func (e *QueueFullError) Error() string {
	message := fmt.Sprintf("the queue is full: at most %d %s", e.Max, e.Limit)
	for _, l := range limitSettings {
		if strings.HasPrefix(e.Limit, l.limit) {
			return message + " (" + l.setting + ")"
		}
	}
	return message
}

const (
	limitMemory  = "bytes of memory for all tasks and calls"
	limitAwaited = "unfinished tasks that others wait for"
)

// limitSettings names what sets each limit; the first match counts. It goes by the text, because that
// is all that the refusal of another balancer has.
var limitSettings = []struct{ limit, setting string }{
	{limitMemory, "--memory"},
	{limitAwaited, "--memory"},
	{"durable tasks in memory", "--max-warm-tasks"},
	{"durable tasks", "--max-durable-tasks"},
	{"open dependencies", "--max-durable-tasks"},
	{"tasks without an outcome of", "its tasks_in_flight, or --principal-tasks"},
	{"bytes in tasks without an outcome of", "its queued_bytes, or --principal-bytes"},
	{"tasks waiting for function", "--max-function-queued-tasks"},
	{"tasks, the last", "--max-function-queued-tasks"},
	{"bytes waiting for function", "--max-function-queued-bytes"},
	{"bytes, the last", "--max-function-queued-bytes"},
	{"tasks waiting", "--max-queued-tasks"},
	{"submitted tasks", "--max-queued-tasks"},
	{"bytes in", "--max-bytes"},
}

// queueFull returns the error for a refused task. It returns the previous error again
// if that says the same, so that a client that is refused all the time costs little.
func (ad *admission) queueFull(limit, name string, most int) *QueueFullError {
	e := ad.lastFull
	same := e != nil && e.Max == most && strings.HasPrefix(e.Limit, limit) && e.Limit[len(limit):] == name
	if !same {
		e = &QueueFullError{Limit: limit + name, Max: most}
		ad.lastFull = e
	}
	return e
}
