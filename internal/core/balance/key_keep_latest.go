package balance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// KeepLatest carries out task.KeepLatest. Under it, the unfinished tasks of a key are candidates for the key's next
// start, wherever they wait. No task starts while an older candidate could start after it: the task replaces the older
// one, or gets task.WaitOlderTask until it may. A task that waits for a delay of its caller becomes a candidate when it
// is due.
//
// key_keep_latest_candidates.go has the candidates of each function, key_supersede.go the rule for which task may
// replace which, and key_keep_latest_stored.go covers the tasks that are only in the store.
type KeepLatest struct {
	core *State

	arrivals arrivalWatches // those that have not ended
}

// mayJoinCandidates reports whether e is no candidate, and becomes one when its caller's delay has ended.
func (e *entry) mayJoinCandidates() bool {
	return e.fn.keepsLatest() && e.candidate() == nil && !e.foreign() && !e.replaced && !e.task.HasSaves
}

// join makes a task a candidate, unless it is one, has saves, or waits for its caller's delay. It
// returns nil if the task is none afterwards.
func (kl *KeepLatest) join(now time.Time, e *entry) *candidate {
	if !e.mayJoinCandidates() {
		return e.candidate()
	}
	if e.waitsFor.Has(task.WaitDelay) && e.task.Durable.RunAt.Add(-kl.core.Clock.Ahead()).After(now) {
		return nil
	}
	r := e.fn.candidates.add(e)
	r.follows = e.seq
	if e.d != nil && !e.task.Durable.RunAt.IsZero() {
		r.follows = kl.core.tasks.lastSeq + 1
	}
	r.adopted = kl.core.adoption != nil && e.d != nil && e.d.stored != task.None
	return r
}

// leave is for a task that can't start again. Call assignReopened before the fact ends.
func (kl *KeepLatest) leave(e *entry) {
	r := e.candidate()
	if r == nil {
		return
	}
	e.fn.candidates.remove(r)
	for _, other := range slices.Clone(r.of.blocked) {
		kl.releaseIfFree(other)
	}
}

// track begins or ends to keep f.candidates, after a change of the limits. If f has tasks, that
// costs a step for each task of any function.
func (kl *KeepLatest) track(now time.Time, f *function) {
	wanted := f.queue.limits != nil && f.queue.limits.OnLimit == task.KeepLatest
	if wanted == f.keepsLatest() {
		return
	}
	var all []*entry
	for i := 0; f.tasks > 0 && i < len(kl.core.tasks.entries); i++ {
		if e := kl.core.tasks.entries[i]; e != nil && e.fn == f && !e.state.Terminal() {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b *entry) int { return cmp.Compare(a.seq, b.seq) })
	if wanted {
		f.candidates = new(newCandidateTable())
	}
	for _, e := range all {
		if wanted {
			kl.join(now, e)
		} else if e.waitsFor.Has(task.WaitOlderTask) {
			kl.requeue(e)
		}
	}
	if !wanted {
		f.candidates = nil
	}
}

// replaceCandidates cancels the waiting tasks that r replaces before it starts.
func (kl *KeepLatest) replaceCandidates(now time.Time, r *candidate) {
	e := r.entry
	if !kl.core.pending.deferring { // else the end of one task could start the next that should end
		kl.core.deferAssigning()
		defer kl.core.assignDeferred(now)
	}
	for _, old := range r.covered() {
		if old.unassigned() && !r.retried && e.mayReplace(old, false) {
			kl.core.cancelReplaced(now, old, e.task.ID)
		}
	}
	kl.releaseIfFree(r)
}

// started ends the older candidates with the key of a task that has just been assigned. Those that run may
// finish their attempts, but get no further one.
func (kl *KeepLatest) started(now time.Time, e *entry) {
	r := e.candidate()
	if r == nil {
		return
	}
	kl.markStart(now, r)
	kl.overtakeStored(now, r)
	was, before := kl.core.pending.deferring, len(kl.core.pending.deferred)
	kl.core.deferAssigning()
	for _, old := range r.covered() {
		if old.unassigned() {
			kl.core.cancelReplaced(now, old, e.task.ID)
		} else {
			old.replaced = true
			kl.core.Writes.touch(old)
			kl.leave(old)
		}
	}
	kl.core.pending.deferring = was
	if !was { // the caller is in the middle of assigning
		clear(kl.core.pending.deferred[before:])
		kl.core.pending.deferred = kl.core.pending.deferred[:before]
		kl.core.pending.reopen(e.fn)
	}
}

// mustQueue reports whether a new task may have to wait for candidates, although a session is free.
func (kl *KeepLatest) mustQueue(f *function, t *task.Task) bool {
	if !f.keepsLatest() {
		return false
	}
	of := f.candidatesOf(t.Owner, t.Key)
	if of == nil {
		return false
	}
	oldest := of.lists[attended].oldest
	return of.lists[acknowledged].oldest != nil || of.lists[reporting].oldest != nil ||
		of.lists[asking].oldest != nil ||
		oldest != nil && oldest.entry.d != nil
}

// mustWait reports whether a candidate may not start yet. It cancels no task before it is on disk itself.
func (kl *KeepLatest) mustWait(r *candidate) bool {
	e := r.entry
	return r.blocker() != nil || e.d != nil && !e.confirmed() && kl.mayHaveStoredCandidates(e.fn)
}

// releaseIfFree queues a task with task.WaitOlderTask again, unless it must still wait.
func (kl *KeepLatest) releaseIfFree(r *candidate) {
	if r.entry.waitsFor.Has(task.WaitOlderTask) && !kl.mustWait(r) {
		kl.requeue(r.entry)
	}
}

// requeue returns a held task to its place in the queue. Call assignReopened before the fact ends.
func (kl *KeepLatest) requeue(e *entry) {
	kl.core.setWaits(e, e.waitsFor&^task.WaitOlderTask, byRank)
	kl.core.pending.reopen(e.fn)
}

// check verifies that each task of f that may start knows its key's candidates, and that a held task
// waits for something.
func (kl *KeepLatest) check(f *function) error {
	if !f.keepsLatest() {
		return nil
	}
	candidates := 0
	for _, e := range kl.core.tasks.entries {
		if e == nil || e.fn != f || e.state.Terminal() || e.foreign() || e.replaced || e.task.HasSaves {
			continue
		}
		r := e.candidate()
		candidates += btoi(r != nil)
		switch {
		case r == nil && (e.state != task.Scheduled || e.attempt > 0):
			return fmt.Errorf("task %s is %v, and no candidate of its key", e.task.ID, e.state)
		case r == nil:
		case *r.fromOlder() != r || *r.fromNewer() != r || r.of != f.candidates.byKey[e.ownedKey()]:
			return fmt.Errorf("task %s is not at its place among its key's candidates", e.task.ID)
		case e.waitsFor.Has(task.WaitOlderTask) != slices.Contains(r.of.blocked, r):
			return fmt.Errorf("task %s waits for %q, and its key's candidates disagree", e.task.ID, e.waitsFor)
		case e.waitsFor.Has(task.WaitOlderTask) && r.blocker() == nil && (e.d == nil || e.confirmed()):
			return fmt.Errorf("task %s is held without a reason, and is %v", e.task.ID, e.state)
		}
	}
	if candidates != len(f.candidates.byEntry) {
		return fmt.Errorf("%d candidates are known; the tables hold %d", len(f.candidates.byEntry), candidates)
	}
	return nil
}
