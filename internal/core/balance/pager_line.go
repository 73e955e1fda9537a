package balance

import (
	"time"

	"reparto/internal/core/task"
)

// The end of a long line in strict order is cold, on a shelf of its own, in the order of the tasks'
// numbers. It has no placeholder: a member waits while the shelf's cursor is not behind it. The next
// page is read when few members are left before the cursor.
//
// If the function loses its lines, the shelf is read to its end, and its tasks go to their queues.

const (
	// maxLinePage is small because a line runs one task at a time.
	maxLinePage = 128
	// lineLead is how many members should be before the cursor, so that none waits for a read.
	lineLead = 4
)

func (f *function) lineShelfName(owner, key string) task.Shelf {
	return task.Shelf{Function: f.name, Owner: owner, Key: key, Priority: task.LinePriority}
}

// lineShelf returns the cold end of a key's line, or nil.
func (f *function) lineShelf(owner, key string) *shelf {
	if len(f.shelves) == 0 {
		return nil
	}
	return f.shelves[f.lineShelfName(owner, key)]
}

// lineOf returns the members of a key's line, or nil.
func (f *function) lineOf(owner, key string) *line {
	if k := f.queue.findKey(owner, key); k != nil {
		return k.line
	}
	return nil
}

func (l *line) shelf() *shelf { return l.key.owner.fn.lineShelf(l.key.owner.name, l.key.name) }

// tasks counts the members and the cold tasks.
func (l *line) tasks() int {
	if sh := l.shelf(); sh != nil {
		return len(l.members) + sh.tasks
	}
	return len(l.members)
}

// behindCold reports whether an earlier task of the member's line may be cold.
func (m *member) behindCold() bool {
	sh := m.line.shelf()
	return sh != nil && sh.from.Compare(m.place()) <= 0
}

// coldAhead estimates how many cold tasks are before the member.
func (m *member) coldAhead() int {
	if !m.behindCold() {
		return 0
	}
	sh := m.line.shelf()
	if seq := m.entry.seq; seq < sh.lastSeq {
		return int(float64(sh.tasks) * float64(seq-sh.from.Seq) / float64(sh.lastSeq-sh.from.Seq))
	}
	return sh.tasks
}

// needsMemory reports whether the member must stay warm. m may be nil. A task that was retried does,
// because one before it may wait for it; see Overtakes.
func (m *member) needsMemory() bool {
	if m == nil {
		return false
	}
	e := m.entry
	return m.index == 0 || e.attempt > 0 || e.d.stored.Terminal() || e.fn.queue.limits.KeyOrder != task.StrictOrder
}

// lineShelfFor is shelfFor for a member.
func (pg *Pager) lineShelfFor(m *member, pressure int) (name task.Shelf, cold bool) {
	e := m.entry
	name = e.fn.lineShelfName(e.task.Owner, e.task.Key)
	if e.task.Parent() != nil && pg.core.memoryShort() {
		// The line may be waiting for the run, so the child can't be refused. The shelf takes less memory than it.
		return name, true
	}
	long := len(m.line.members) > max(pg.longestWarm(pressure), lineLead)
	if e.fn.shelves[name] != nil {
		return name, m.behindCold() || long && e.d.offered
	}
	return name, long && pg.hasRoomForShelf(e.fn, name)
}

// refillLine asks for the next page of a line if it is needed soon. sh may be nil.
func (pg *Pager) refillLine(sh *shelf) {
	if sh != nil && !sh.wanted && !sh.hasLead(min(pg.linePage(sh), lineLead)) {
		pg.want(sh)
	}
}

// linePage returns how many tasks are read from the shelf of a line at once. If the lines are too many for the memory,
// each has only its first task there.
func (pg *Pager) linePage(sh *shelf) int {
	if pg.core.memoryShort() && pg.pageRoom() < minPage*pg.shelves {
		return 1
	}
	return min(pg.pageOf(sh), maxLinePage)
}

// hasLead reports whether a line has n members before the cursor of its shelf.
func (sh *shelf) hasLead(n int) bool {
	if l := sh.fn.lineOf(sh.name.Owner, sh.name.Key); l != nil {
		for range l.before(sh.from) {
			n--
			if n == 0 {
				return true
			}
		}
	}
	return false
}

// reviewShelf holds or releases the first member of a line whose cursor has moved, or is gone.
func (pg *Pager) reviewShelf(now time.Time, sh *shelf) {
	if l := sh.fn.lineOf(sh.name.Owner, sh.name.Key); l != nil {
		pg.core.reviewLine(now, l)
	}
	if !sh.closed() {
		pg.refillLine(sh)
	}
}

// leaveColdLine is for a task from the shelf of a line that has ended. The next write finds its new place.
func (pg *Pager) leaveColdLine(now time.Time, e *entry) {
	pg.core.Writes.touch(e)
	pg.core.stepUp(now, e)
}
