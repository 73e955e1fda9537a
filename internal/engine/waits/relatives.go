package waits

import (
	"context"
	"errors"
	"maps"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// Role is what the awaited tasks are to the one that waits. A task has one waiter for each.
type Role uint8

// The roles.
const (
	Dependency Role = iota
	Child
	Parent
)

type waiterKey struct {
	task uint64
	role Role
}

func (w *waiter) key() waiterKey { return waiterKey{w.Key, w.role} }

// What children and parents add to the notes of the task that waits for them.
var withResults, withoutResults = &task.After{}, &task.After{OmitResults: true}

// relative returns the waiter of a task for its parent or its children. The caller holds t.mu.
func (t *Tracker) relative(of Task, role Role, after *task.After) *waiter {
	w := t.waiters[waiterKey{of.Key, role}]
	if w == nil {
		w = &waiter{Task: of, role: role}
		w.After, t.waiters[w.key()] = after, w
	}
	loop.Wake(t.ready)
	return w
}

// AwaitParent begins to look for the end of a child's parent. One that is missing has ended.
func (t *Tracker) AwaitParent(child Task, p *task.Parent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	child.Enqueued, child.Parent = p.Enqueued, new(*p)
	t.subscribeAt(t.relative(child, Parent, withoutResults), 0, p.ID)
}

// MarkAbandoned sets task.Record.Abandoned in tasks that are about to be restored. It gives up if
// their parents can't be read: one damaged parent must not stop a load, and a Tracker reports it.
func MarkAbandoned(ctx context.Context, from Reader, page []task.Record) {
	children := map[string][]*task.Record{}
	for i := range page {
		r := &page[i]
		if r.Abandoned = false; r.EndsWithParent() {
			children[r.ParentID()] = append(children[r.ParentID()], r)
		}
	}
	for parents := range slices.Chunk(slices.Sorted(maps.Keys(children)), readStep) {
		seen, err := from.Look(ctx, parents)
		if err != nil {
			return
		}
		for i, id := range parents {
			for _, r := range children[id] {
				r.Abandoned = seen[i].ParentEnded(r.Owner, r.Parent())
			}
		}
	}
}

// ParentEnded reports whether the parent of a child of this owner has ended or is missing. s is the
// sighting of p.ID.
func (s *Sighting) ParentEnded(owner string, p *task.Parent) bool {
	f := s.finding(0)
	return f.outcome != nil || f.outlives(p) || f.lacks(Parent, owner, p.Enqueued)
}

// AwaitChild begins to look for the outcome of a child that is on disk.
func (t *Tracker) AwaitChild(parent Task, index int, id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subscribeAt(t.relative(parent, Child, withResults), index, id)
}

// ReadSaves passes the task.Saves of a task to Holder.LoadSaves soon, once for each value of Task.Drops. bytes is
// about their size.
func (t *Tracker) ReadSaves(of Task, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := waiterKey{of.Key, Child}
	if w := t.waiters[key]; w == nil || w.Drops != of.Drops {
		t.removeLocked(key)
		t.unread = append(t.unread, t.relative(of, Child, &task.After{Bytes: bytes}))
	}
}

// RemoveRelatives is Remove for the three methods above.
func (t *Tracker) RemoveRelatives(key uint64) {
	t.remove(waiterKey{key, Child})
	t.remove(waiterKey{key, Parent})
}

// readSaves serves ReadSaves. It returns the other waiters.
func (r *reading) readSaves(ctx context.Context, waiters []*waiter) (others []*waiter, _ error) {
	var ids []string
	for _, w := range waiters {
		if w.role == Child && w.After.Bytes <= outlineBytes {
			ids = append(ids, w.ID)
		}
	}
	notes, err := r.holder.Notes(ctx, task.SaveNotes(ids...))
	if err != nil {
		return nil, err
	}
	for _, w := range waiters {
		if w.role != Child {
			continue
		}
		saves, err := task.ParseSaves(notes[w.ID])
		if w.After.Bytes > outlineBytes {
			saves, err = ReadOutline(ctx, r.holder, task.SaveNotes(w.ID), 0)
		}
		if err != nil && !errors.Is(err, task.ErrDamagedNotes) {
			return nil, err
		}
		if err == nil {
			err = r.holder.LoadSaves(w.Task, saves)
		}
		if err != nil {
			r.holder.FailDamaged(w.Key, err)
		}
	}
	return slices.DeleteFunc(waiters, func(w *waiter) bool { return w.role == Child }), nil
}

// storedAwaited is Holder.AwaitedChildren for a task that is only in the store.
func (t *Tracker) storedAwaited(ctx context.Context, id string) ([]string, error) {
	saves, err := ReadOutline(ctx, t.holder, task.SaveNotes(id), 0)
	if err != nil {
		return nil, err
	}
	return saves.Awaited(), nil
}
