package dispatch

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// maxUniqueRounds limits how often Enqueue starts over for one unique task. Enqueue starts over when the store refuses
// the task because an equal task was stored at the same moment. The next round normally finds that equal task. But if
// it has already ended, Enqueue writes the new task again, and can lose the race to yet another equal task.
const maxUniqueRounds = 16

var errUniqueBusy = errors.New("another task has taken the unique value at the same moment")

var errOriginalUnsure = errors.New("a write has failed while the unique value was looked up; try again")

// duplicates deduplicates unique tasks: it drops a new task if an equal task, called the original, already exists.
// Tasks are equal if they have the same task.Task.UniqueHash. The type keeps no state between calls, and looks the
// originals up in the store. If an equal task is stored after that lookup, the store itself refuses the new task.
type duplicates struct{ d *Dispatcher }

// uniqueGroup is shared by the equal tasks of one batch. It records their original: the one task that is kept, while
// its duplicates are dropped. The original is either a task that was already stored, or the first task of the group
// that the balancer accepts.
//
// A task that was found in the store can still be rolled back. To notice that risk, the balancer compares readAt with
// its current counts of failed writes and deletions; see retractions.
type uniqueGroup struct {
	stored   task.Original // an equal task that was found in the store; its ID is empty if there is none
	readAt   retractions   // the counts of failed writes and deletions just before the lookup in the store
	accepted task.Original // the group's task that the balancer has accepted, if any; later ones are dropped
}

// retractions lets the balancer notice that a task which it has read from the store may be gone. It counts two events
// that can make a newly stored task disappear. First, a write can be reported as failed after readers have seen its
// tasks. Second, the balancer can refuse a task that is already written, and then deletes it; see balance.Leftovers. If
// either count has changed since a read, the result of that read may be stale.
type retractions struct {
	writeFailures int
	deletions     uint64
}

// retractions returns the current counts of failed writes, and of tasks that were deleted because their enqueue was
// refused. The caller holds d.mu.
func (c duplicates) retractions() retractions {
	return retractions{c.d.writeFailures(), c.d.state.Writes.Leftovers().Deletions()}
}

// uniqueGroups maps the index of each task in a batch to its group of equal tasks. It is nil if no task of the batch
// asks for deduplication.
type uniqueGroups []*uniqueGroup

// of returns the group of the task with this index; nil if the task is not unique.
func (all uniqueGroups) of(i int) *uniqueGroup {
	if all == nil {
		return nil
	}
	return all[i]
}

// read groups the unique tasks of a batch that are duplicates of one another, and looks in the store for an existing
// task that equals each group. If the store fails, read sets the error of every unique task.
func (c duplicates) read(ctx context.Context, batch []Enqueuing) (all uniqueGroups) {
	var names []string
	var byName map[string]*uniqueGroup
	for i := range batch {
		b := &batch[i]
		if b.Task.Unique() == "" || !b.open() {
			continue
		}
		if all == nil {
			all, byName = make(uniqueGroups, len(batch)), make(map[string]*uniqueGroup, len(batch))
		}
		name := b.Task.UniqueHash()
		all[i] = byName[name]
		if all[i] == nil {
			all[i] = &uniqueGroup{}
			byName[name], names = all[i], append(names, name)
		}
	}
	if len(names) == 0 || c.d.opt.Store == nil {
		return nil
	}
	c.d.mu.Lock()
	readAt := c.retractions()
	c.d.mu.Unlock()
	originals, err := c.d.lookups.Originals(ctx, names)
	if err != nil {
		for i := range batch {
			if all[i] != nil {
				batch[i].Err = &StoreError{err}
			}
		}
		return nil
	}
	for name, original := range originals {
		*byName[name] = uniqueGroup{stored: original, readAt: readAt}
	}
	return all
}

// original returns the existing task of which b is a duplicate, if there is one. It ignores a task that was found in
// the store but may be rolled back: if b were dropped in favor of that task, neither would run. The caller holds d.mu.
func (c duplicates) original(b *Enqueuing, group *uniqueGroup) (_ task.Original, found bool) {
	stored, accepted := group.stored, group.accepted
	switch {
	case stored.ID == b.Task.ID || c.d.state.Knows(b.Task.ID):
		// A known ID means that the client has sent the same task again, and a task is not its own duplicate.
		return task.Original{}, false
	case accepted.ID != "":
		return accepted, true
	}
	stays := group.readAt == c.retractions() && !c.d.state.Writes.Leftovers().Has(stored.ID)
	if stored.ID != "" && stays {
		return stored, true
	}
	return balance.Originals{Of: c.d.state}.Find(&b.Task)
}

// mayPassOriginal reports whether accepting b could let b run although it is a duplicate. The caller holds d.mu.
//
// The risk arises when the store had an equal task, but the balancer is unsure whether that task still exists, as after
// a failed write. Normally the balancer can accept b, since the store checks for duplicates again when b is written.
// With UniqueUntilStart, that check ends when b starts, and b may start before it is written.
func (c duplicates) mayPassOriginal(b *Enqueuing, group *uniqueGroup) bool {
	isRepeat := group.stored.ID == b.Task.ID || c.d.state.Knows(b.Task.ID)
	outdated := group.stored.ID != "" && group.readAt != c.retractions()
	return b.Task.Durable.UniqueUntilStart && outdated && !isRepeat
}

// submit adds a task to the balancer's state, or returns a *KeyInUseError for a duplicate. The caller holds d.mu.
func (c duplicates) submit(now time.Time, b *Enqueuing, group *uniqueGroup) (_ balance.Ref, joined bool, _ error) {
	if group == nil {
		b.Task.Deadline = c.d.deadline(b.Task.Deadline)
		return c.d.submitDurable(now, &b.Task)
	}
	original, held := c.original(b, group)
	if held && b.Task.After() == nil {
		return balance.Ref{}, false, &KeyInUseError{TaskID: original.ID, State: original.State, Unique: true}
	}
	if !held && c.mayPassOriginal(b, group) {
		return balance.Ref{}, false, &StoreError{errOriginalUnsure}
	}
	t := b.Task // change a copy, since b may be enqueued again, at this balancer or a different one
	t.Deadline, t.Key = c.d.deadline(t.Deadline), c.storedKey(&t)
	// Two kinds of task are exempt from deduplication. The first is a duplicate that has dependencies. It gets their
	// results as inputs, so it differs from the existing task although the payloads are equal.
	//
	// The second is a clean-up task: a child that runs only if its parent workflow does not succeed. If a later task
	// were dropped as its duplicate and the workflow succeeded, neither task would run.
	if held || t.Run().Parent.CleanUp {
		t.ClearUnique()
	}
	ref, joined, err := c.d.submitDurable(now, &t)
	isNew := err == nil && !joined
	if isNew && t.Unique() != "" {
		state, _ := c.d.state.Where(ref)
		// A task may arrive already expired, after waiting in an outbox (an application's SQL table of tasks to
		// enqueue). It will never run, so don't drop later tasks as its duplicates.
		if now.Before(t.Deadline) {
			group.accepted = task.Original{ID: t.ID, State: state}
		}
	}
	return ref, joined, err
}

// storedKey returns the key under which a new unique task is stored. The Go SDK appends a hash of the payload to the
// key, and storedKey normally removes that suffix.
//
// The suffix stays if the function has the limit keep-first, which allows one unfinished task for each key. Without the
// suffix, tasks with different payloads would share a key, and would have to wait for each other. Also, release 0.6.0
// stored its tasks with the suffix, and keep-first recognizes a duplicate of such a task only if the keys match.
func (c duplicates) storedKey(t *task.Task) string {
	if c.d.LineKind(t.Function) == task.KeepFirstLine {
		return t.Key
	}
	return t.PlainKey()
}

func (b *Enqueuing) isDuplicate() bool { return b.Task.Unique() != "" && b.First() != nil }

// mayEnqueueAgain reports whether Enqueue should start over for b after the store has reported a conflict with an
// existing task. b must be a unique task, and must come from a source other than a schedule. A schedule, whose tasks
// have Swap set, handles a conflict itself by skipping the task.
func (b *Enqueuing) mayEnqueueAgain() bool { return b.Task.Unique() != "" && b.Swap == nil }

// enqueueAgain repeats the enqueue for `losers`, and sets their results. A loser is a unique task of the batch that
// went unstored for one of two reasons. Either the store refused it, because an equal task or a task with the same ID
// existed. Or the balancer dropped it as a duplicate of another task, which the store then refused.
func (c duplicates) enqueueAgain(ctx context.Context, batch []Enqueuing, losers []*Enqueuing, round int) {
	stored, err := c.d.loadRecords(ctx, losers)
	open := map[*Enqueuing]bool{}
	for _, b := range losers {
		switch {
		case err != nil:
			b.Err = err
		case stored[b.Task.ID] != nil:
			b.Err = ErrIDConflict
			c.d.findConflicting(ctx, b)
		case round == maxUniqueRounds, b.Task.After() != nil:
			// Return an error for a task with dependencies instead of enqueueing it again on its own. The client then
			// resends the whole graph of tasks, in dependency order.
			b.Err = &StoreError{errUniqueBusy}
		default:
			b.Err, open[b] = nil, true
		}
	}
	var again []Enqueuing
	var places []*Enqueuing
	var broken brokenLines
	for i := range batch {
		b, lineErr := &batch[i], broken.next(c.d, batch, i)
		if open[b] {
			again = append(again, Enqueuing{Task: b.Task, Request: b.Request, Err: lineErr})
			places = append(places, b)
		}
	}
	c.d.enqueuePortion(ctx, again, round)
	for i, b := range places {
		*b = again[i]
	}
}
