package balance

import (
	"iter"

	"reparto/internal/core/task"
)

// maxRecentCandidates keeps the search for a duplicate quick, even if many delayed tasks have piled up under one key. A
// key has a list of unfinished tasks for each kind: enqueued tasks, callbacks and so on (candidateSet.lists).
// Originals.Find examines at most this many of the newest tasks in each list.
const maxRecentCandidates = 1000

// Originals detects duplicates in memory. For a new task with a unique value (a deduplication ID), it finds the
// original: the existing task with the same value. The store also detects duplicates, but too late for functions in
// which a newer task replaces older tasks with the same key, by a debounce or task.KeepLatest.
//
// For example, three tasks have the key "document", and the document's revision as their unique value:
//
//  1. One call enqueues A, with revision 1. A is in memory, and its write is under way.
//  2. Another call enqueues B with revision 1, and C with revision 2. It finds neither value in the store.
//  3. Find returns A as the original of B, so B is dropped. C replaces A, and revision 2 runs.
//
// Without Find, the store would refuse B as a duplicate of A. The dispatcher enqueues a refused task again if its
// original has ended meanwhile. A has ended, since C has replaced it. So B would be enqueued again and replace C, and
// the outdated revision 1 would run.
type Originals struct{ Of *State }

// Find returns the task in memory that has the same unique value as the new task t. The returned task may not be on
// disk yet.
func (o Originals) Find(t *task.Task) (_ task.Original, found bool) {
	for e := range replaceable(o.Of.functions[t.Function], t.Owner, t.PlainKey()) {
		if e.task.Unique() == t.Unique() && e.doesWorkOf(t) {
			state, _ := o.Of.Where(e.ref)
			return task.Original{ID: e.task.ID, State: state}, true
		}
	}
	return task.Original{}, false
}

// replaceable yields the tasks with this owner and key that a newer task could replace. It yields nothing if f is nil,
// or if the tasks of f never replace each other.
func replaceable(f *function, owner, key string) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		candidates := f.candidatesOf(owner, key)
		if candidates != nil {
			candidates.recent(yield)
			return
		}
		if f == nil || !f.lined() {
			return
		}
		l := f.lineOf(owner, key)
		if l == nil || f.queue.limits.KeyDebounce == 0 {
			return
		}
		for _, m := range l.members {
			if !yield(m.entry) {
				return
			}
		}
	}
}

// recent yields the newest unfinished tasks of one key. r has separate lists for enqueued tasks, callbacks and so on.
// recent yields up to maxRecentCandidates tasks from each list, the newest first.
func (r *candidateSet) recent(yield func(*entry) bool) {
	for _, list := range r.lists {
		next := list.newest
		for n := 0; next != nil && n < maxRecentCandidates; n++ {
			if !yield(next.entry) {
				return
			}
			next = next.older
		}
	}
}
