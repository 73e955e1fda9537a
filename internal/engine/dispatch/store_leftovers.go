package dispatch

import (
	"context"
	"slices"

	"reparto/internal/core/task"
)

// takeBack deletes a new task from the store with the returned write; see balance.Leftovers. The caller
// holds d.mu.
func (d *Dispatcher) takeBack(r *task.Record) *group {
	d.state.Writes.Leftovers().Add(r.ID)
	d.committer.add(task.Change{Forget: r.ID, Unfinished: true, Seq: r.Seq})
	return d.committer.join()
}

// getLasting is Store.GetMany without the tasks that are taken back, or that the present write may yet
// refuse. A repeat that joined one would be acknowledged and lost.
func (d *Dispatcher) getLasting(ctx context.Context, ids []string) ([]task.Record, error) {
	d.mu.Lock()
	leftovers := d.state.Writes.Leftovers()
	before := leftovers.Deletions()
	d.mu.Unlock()
	stored, err := d.lookups.GetMany(ctx, ids)
	if err != nil || len(stored) == 0 {
		return nil, err
	}
	d.mu.Lock()
	stored = slices.DeleteFunc(stored, func(r task.Record) bool {
		return !r.State.Terminal() && (leftovers.Has(r.ID) || d.isBeingWritten(&r))
	})
	outdated := leftovers.Deletions() != before
	d.mu.Unlock()
	if !outdated {
		return stored, nil
	}
	seqs := make(map[string]uint64, len(stored))
	for i := range stored {
		seqs[stored[i].ID] = stored[i].Seq
	}
	stored, err = d.lookups.GetMany(ctx, ids)
	return slices.DeleteFunc(stored, func(r task.Record) bool {
		seq, seen := seqs[r.ID]
		return !r.State.Terminal() && (!seen || seq != r.Seq)
	}), err
}

// isBeingWritten reports whether r is from the first write of a task, which has not returned. The
// caller holds d.mu.
func (d *Dispatcher) isBeingWritten(r *task.Record) bool {
	if !d.state.MayHide(r.ID) {
		return false
	}
	ref, _ := d.state.Find(r.ID)
	live := d.state.Record(ref)
	return live.Seq == r.Seq && live.Enqueued.Equal(r.Enqueued)
}
