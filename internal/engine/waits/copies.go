package waits

import (
	"context"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// Each waiting task gets its own copy of a result, in a write that all durable tasks share. So one
// event makes only a few large copies. The other tasks stay subscribed, and their dependencies take
// turns, one after each write. A turn reads the result again, so no result waits in memory.

const (
	// smallCopy is the size up to which a copy costs little more than the change of its task.
	smallCopy = 1 << 10
	// copyBytes is the size of larger copies after which an event or a turn makes no more.
	copyBytes = 256 << 10
	// turnGets is after how many results a turn lets other reads go first.
	turnGets = 64
)

// CopyBudget counts the bytes of the large copies of one event or turn.
type CopyBudget int

// Spent reports whether no further large copy is allowed.
func (b *CopyBudget) Spent() bool { return *b >= copyBytes }

// Allows reports whether an outcome may be copied now, and then counts it.
func (b *CopyBudget) Allows(e *task.Ending) bool {
	if len(e.Note) <= smallCopy {
		return true
	}
	if b.Spent() {
		return false
	}
	*b += CopyBudget(len(e.Note))
	return true
}

// copyLater makes a dependency that has succeeded wait for a turn. The caller holds t.mu.
func (t *Tracker) copyLater(d *dependency) {
	if !d.uncopied {
		d.uncopied, t.uncopied = true, append(t.uncopied, d)
	}
}

// nextUncopied returns the dependency whose turn it is, or nil, and the number for its read.
func (t *Tracker) nextUncopied() (_ *dependency, read uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.uncopied) > 0 {
		d := t.uncopied[0]
		t.uncopied[0], t.uncopied, d.uncopied = nil, t.uncopied[1:], false
		if d.live > 0 {
			t.reads++
			return d, t.reads
		}
	}
	t.uncopied = nil
	return nil, 0
}

// copyInTurn makes the copies for the next write, whose end begins the next turn.
func (r *reading) copyInTurn(ctx context.Context) {
	var budget CopyBudget
	for range turnGets {
		d, read := r.nextUncopied()
		if d == nil {
			return
		}
		if err := r.readResults(ctx, []*dependency{d}, read, &budget); err != nil {
			r.missed = append(r.missed, d)
			r.fail(ctx, err)
			break
		}
		if budget.Spent() {
			return
		}
	}
	loop.Wake(r.turn)
}
