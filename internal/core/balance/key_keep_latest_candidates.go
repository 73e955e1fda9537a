package balance

import (
	"slices"
	"time"
)

// candidateTable indexes the unfinished tasks of one function, by task and by key. Only a function with the policy
// task.KeepLatest has such a table: under that policy, a newer task replaces older tasks with the same key.
type candidateTable struct {
	byEntry map[*entry]*candidate
	byKey   map[ownedKey]*candidateSet
	peak    int // the largest size that byEntry has had since it was allocated
}

type ownedKey struct{ owner, key string }

func (e *entry) ownedKey() ownedKey { return ownedKey{e.task.Owner, e.task.Key} }

// candidateSet has the unfinished tasks that share one key, among which newer tasks may replace older ones.
type candidateSet struct {
	lists   [replacementClasses]struct{ oldest, newest *candidate } // linked lists, sorted by sequence number
	blocked []*candidate                                            // the tasks that must wait for an older task
	// markedSince is the latest known cutoff time of this key. When a task starts, the balancer may store a cutoff
	// (task.OvertakingMark), which cancels the key's older tasks on disk. Each cutoff overwrites the previous one, so
	// the balancer raises it to at least markedSince. The previous cutoff can't be computed from the tasks' records: it
	// may be the time of an operator's retry, which a record lacks.
	//
	// Callbacks and manual tasks (which wait for an answer instead of a worker) store their cutoffs without reading or
	// changing markedSince.
	markedSince time.Time
}

// candidate is an unfinished task that may replace older tasks of its key under task.KeepLatest, or be replaced.
type candidate struct {
	entry        *entry
	of           *candidateSet
	older, newer *candidate
	class        replacementClass
	// follows limits which tasks on disk this task cancels when it starts: only those with a sequence number below this
	// value. It is normally the task's own sequence number. For a delayed task, it is the next unused number at the end
	// of the delay, so that the task also cancels those that arrived during the delay.
	follows uint64
	adopted bool
	retried bool // the task was retried manually, so it has a new sequence number but its old enqueue time
}

func newCandidateTable() candidateTable {
	return candidateTable{byEntry: map[*entry]*candidate{}, byKey: map[ownedKey]*candidateSet{}}
}

func (f *function) keepsLatest() bool { return f.candidates != nil }

// candidatesOf returns the unfinished tasks with this owner and key that may replace each other. It returns nil if
// there are none, if f is nil, or if f does not have the policy task.KeepLatest.
func (f *function) candidatesOf(owner, key string) *candidateSet {
	if f == nil || !f.keepsLatest() {
		return nil
	}
	return f.candidates.byKey[ownedKey{owner, key}]
}

// candidate returns the node of e in the lists of same-key tasks that may replace each other, or nil if e has none.
func (e *entry) candidate() *candidate {
	if !e.fn.keepsLatest() {
		return nil
	}
	return e.fn.candidates.byEntry[e]
}

// precedes reports whether the task r is older than `other`. For that, r must have the lower sequence number. Each
// balancer has its own counter for these numbers. So if the tasks come from different balancers, r must also have been
// enqueued no later than `other`. That second check is skipped if `other` was retried manually.
func (r *candidate) precedes(other *candidate) bool {
	a, b := r.entry, other.entry
	if a.seq >= b.seq {
		return false
	}
	sameJournal := a.d != nil && b.d != nil && a.d.journal.ID == b.d.journal.ID
	// Each balancer numbers its own tasks, so sequence numbers are comparable only within one node journal (a
	// balancer's share of the tasks). In a store without node journals, all tasks have the journal ID 0. There, treat
	// the tasks that this balancer has accepted as one journal, and those that it has taken over as another.
	if sameJournal && a.d.journal.ID == 0 {
		sameJournal = r.adopted == other.adopted
	}
	sameCounter := sameJournal && !a.d.journal.Merged && !b.d.journal.Merged
	return sameCounter || other.retried || !a.accepted.After(b.accepted)
}

// add inserts the task e into the table, among the tasks with the same key, and returns its list node.
func (t *candidateTable) add(e *entry) *candidate {
	of := t.byKey[e.ownedKey()]
	if of == nil {
		of = &candidateSet{}
		t.byKey[e.ownedKey()] = of
	}
	r := &candidate{entry: e, of: of}
	r.link()
	t.byEntry[e] = r
	t.peak = max(t.peak, len(t.byEntry))
	return r
}

// link inserts r into a linked list of tasks with the same key, sorted by sequence number. There is a separate list for
// each way of creating a task (replacementClass): one for enqueued tasks, one for callbacks, and so on.
func (r *candidate) link() {
	e := r.entry
	r.class = e.replacementClass()
	r.newer = nil
	list := &r.of.lists[r.class]
	r.older = list.newest
	if r.older != nil && e.seq < list.oldest.entry.seq {
		r.older, r.newer = nil, list.oldest
	}
	for r.older != nil && r.older.entry.seq > e.seq {
		r.older, r.newer = r.older.older, r.older
	}
	*r.fromOlder(), *r.fromNewer() = r, r
}

func (r *candidate) unlink() { *r.fromOlder(), *r.fromNewer() = r.newer, r.older }

// fromOlder and fromNewer return the addresses of the two pointers to r in its doubly linked list. Each pointer is in a
// neighbour of r, or in the list's header if r is at that end.
func (r *candidate) fromOlder() **candidate {
	if r.older == nil {
		return &r.of.lists[r.class].oldest
	}
	return &r.older.newer
}

func (r *candidate) fromNewer() **candidate {
	if r.newer == nil {
		return &r.of.lists[r.class].newest
	}
	return &r.newer.older
}

func (t *candidateTable) remove(r *candidate) {
	r.unlink()
	if r.of.lists == (candidateSet{}).lists {
		delete(t.byKey, r.entry.ownedKey())
	}
	delete(t.byEntry, r.entry)
	if len(t.byEntry) == 0 && t.peak > maxPooledEntries {
		*t = newCandidateTable() // free the memory: a Go map does not shrink when its entries are deleted
	}
}

// blocker returns an older task with the same key that r is not allowed to replace, and must therefore wait for. It
// returns nil if there is none. A callback task never waits for a different callback task.
func (r *candidate) blocker() *candidate {
	for of, list := range r.of.lists {
		old := list.oldest
		bothCallbacks := replacementClass(of) == reporting && r.class == reporting
		if old != nil && !bothCallbacks && old.precedes(r) && !r.entry.mayReplace(old.entry, true) {
			return old
		}
	}
	return nil
}

// covered returns the older tasks with the same key that r may replace, judging only by how each task was created (its
// replacementClass). For example, a task from Enqueue may replace any task, and a callback may replace none.
func (r *candidate) covered() (all []*entry) {
	for of, list := range r.of.lists {
		if !r.class.covers(replacementClass(of)) {
			continue
		}
		for old := list.oldest; old != nil && old.entry.seq < r.entry.seq; old = old.newer {
			if old.precedes(r) {
				all = append(all, old.entry)
			}
		}
	}
	return all
}

// replacement returns a newer waiting task with the same key that makes r obsolete, or nil if there is none.
func (r *candidate) replacement() *candidate {
	for _, list := range r.of.lists {
		n := list.newest
		if n != nil && !n.retried && n.entry.unassigned() && r.precedes(n) && n.entry.mayReplace(r.entry, false) {
			return n
		}
	}
	return nil
}

// precedesSubmitted reports whether r is older than some task with the same key that came from Submit (the call that
// waits for the task's result). It returns false if r is nil.
func (r *candidate) precedesSubmitted() bool {
	if r == nil {
		return false
	}
	newest := r.of.lists[attended].newest
	return newest != nil && r.precedes(newest)
}

// isFirstBlocked reports whether r is the first task of its key that waits for an older one. Only tasks in memory
// block others, so each such r has its own older task in memory. It returns false if r is nil.
func (r *candidate) isFirstBlocked() bool {
	if r == nil || len(r.of.blocked) == 0 {
		return false
	}
	return r.of.blocked[0] == r && r.blocker() != nil
}

// block adds r to the list of tasks that wait for an older task with the same key. unblock removes r from that list.
func (r *candidate) block() { r.of.blocked = append(r.of.blocked, r) }

func (r *candidate) unblock() {
	r.of.blocked = slices.DeleteFunc(r.of.blocked, func(other *candidate) bool { return other == r })
}
