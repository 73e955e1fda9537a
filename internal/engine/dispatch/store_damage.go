package dispatch

import (
	"errors"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// A damaged task fails, so that it holds up no other and can be deleted. The state fails one whose
// record is damaged when it is restored. Its payload and its notes are read only later.

// ErrDamaged refuses the retry of a task that is task.Record.Damaged.
var ErrDamaged error = &RefusedError{"it is damaged, and can't run again; enqueue a new task, and delete this one"}

// isDamage reports whether a read has failed because the task for which it was made is damaged.
func isDamage(err error) bool {
	_, damaged := errors.AsType[*task.DamagedError](err)
	return damaged || errors.Is(err, task.ErrDamagedNotes)
}

// restOf takes the results of Store.Get. For a damaged task, it returns what can be read, and no error.
func restOf(r *task.Record, err error) (*task.Record, error) {
	if damaged, is := errors.AsType[*task.DamagedError](err); is {
		return damaged.Rest, nil
	}
	return r, err
}

// prepareDamaged gives a stored task that is damaged the times that its failure needs.
func (d *Dispatcher) prepareDamaged(r *task.Record) {
	if r.Damage == nil {
		r.Damage = errors.New("its record lacks the options of a durable task")
	}
	now := d.opt.WallClock()
	if r.Enqueued.IsZero() {
		r.Enqueued = now
	}
	r.Due, r.Deadline = now, now.Add(d.opt.DefaultTTL)
	r.Durable = &task.Durable{TTL: d.opt.DefaultTTL, Retention: d.opt.DefaultRetention, DefaultRetention: !d.opt.retentionIsSet()}
}

// logIfDamaged is for an outcome that is on disk. Until then damage is not certain: a balancer whose node journal was
// adopted finds notes that are ahead of its memory, and learns the reason only when its write is refused.
func (d *Dispatcher) logIfDamaged(e *balance.Effect) {
	if cause, damaged := e.Outcome.Failure.Damage(); damaged {
		d.log.Error("a task is damaged in the store, and fails",
			"task_id", e.TaskID, "store", d.opt.StoreName, "error", cause)
	}
}

// failDamagedFetch ends the task of an assignment that can't be completed. The caller holds d.mu.
func (d *Dispatcher) failDamagedFetch(f *fetch, damage error) {
	ref, _ := d.state.Find(f.a.TaskID)
	d.undoFetch(d.now(), f, damage, readRetryPause)
	d.state.FailDamaged(d.now(), ref, damage)
	d.settle()
}

// FailDamaged implements waits.Holder.
func (h holder) FailDamaged(key uint64, damage error) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.d.state.FailDamaged(h.d.now(), (Ticket{Task: key}).ref(), damage)
	h.d.settle()
}
