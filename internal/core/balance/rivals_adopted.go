package balance

import (
	"math"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// During an adoption, the older rival of a task may be on a later page, and afterwards it may be left
// out (rotation.go). So under task.KeepLatest, a task is held while its journal is being loaded. If its
// function has left-out tasks, it is also held until a round has found none of them to be an older
// rival, or has brought these into memory. For that, the rivals of a key take their turn as a line does.

// gap is a lower bound of the left-out tasks of a key. The zero value says that nothing is known.
type gap struct {
	seq uint64 // of those that are rivals
	due int64  // when a delayed one becomes a rival, in nanoseconds
}

var noGap = gap{math.MaxUint64, math.MaxInt64}

func (g gap) and(o gap) gap { return gap{min(g.seq, o.seq), min(g.due, o.due)} }

// precedes reports whether a left-out task may be older than e.
func (g gap) precedes(e *entry) bool { return g.seq < e.seq || g.due < nanos(e.accepted) }

// SetLoadingJournals names the journals of which only some tasks are loaded.
func (s *State) SetLoadingJournals(now time.Time, journals []uint32) {
	if !slices.Equal(journals, s.rotation.loading) {
		s.rotation.loading = journals
		s.deferAssigning()
		s.releaseAdopted(now)
		s.assignDeferred(now)
	}
}

// awaitsAdopted reports whether an adopted task that is not in memory may be an older rival of r.
func (s *State) awaitsAdopted(r *rival) bool {
	e := r.entry
	return s.rotation.counts.has(e.fn) && r.of.gap.precedes(e) || e.d != nil && slices.Contains(s.rotation.loading, e.d.journal.ID)
}

// releaseAdopted lets the held tasks replace the rivals that have come into memory, and queues those
// that need not wait for more. Assigning must be deferred.
func (s *State) releaseAdopted(now time.Time) {
	s.rotation.newlyHeld = 0
	for _, ref := range slices.Clone(s.cold.held) {
		if e := s.tasks.get(ref); e != nil && e.state == task.Scheduled && e.held() {
			s.replaceRivals(now, e.rival())
		}
	}
	s.releaseRead()
}

// gapOf returns the gap that one task of f leaves. f may be nil.
func (a *Adoption) gapOf(f *function, r *task.Record) gap {
	if f == nil || !f.keepsLatest() || r.HasSaves || r.CountedLost >= task.ReplacedMark {
		return noGap
	}
	if due := r.Durable.RunAt.Add(-a.s.wall.ahead()); r.State == task.Scheduled && len(r.Attempts) == 0 && due.After(a.claimUntil) {
		return gap{noGap.seq, nanos(due)}
	}
	return gap{r.Seq, noGap.due}
}

// eachRivalry yields the rivals of each key with their unit, for the functions that have left-out tasks.
func (a *Adoption) eachRivalry(yield func(unit, *rivalry) bool) {
	for name := range a.s.rotation.counts.byFunction {
		if f := a.s.functions[name]; f != nil && f.keepsLatest() {
			for key, of := range f.rivals.byKey {
				if !yield(unit{name, key.owner, key.key, 0}, of) {
					return
				}
			}
		}
	}
}

// beginGaps lets a round measure the gaps of the keys that are in memory from its start.
func (a *Adoption) beginGaps() {
	for _, of := range a.eachRivalry {
		of.measured = noGap
	}
}

// openGap is for a task of f that is left out. f may be nil.
func (a *Adoption) openGap(f *function, r *task.Record) {
	if of := f.rivalryOf(r.Owner, r.Key); of != nil {
		g := a.gapOf(f, r)
		of.gap, of.measured = of.gap.and(g), of.measured.and(g)
	}
}

// endGaps installs the gaps that a round has measured. For a key with left-out rivals, it proposes a
// candidate without a task, which is chosen only if all of these are.
func (a *Adoption) endGaps() {
	for u, of := range a.eachRivalry {
		if of.measured == (gap{}) {
			continue
		}
		if of.gap, of.measured = of.measured, (gap{}); of.gap.seq != noGap.seq {
			a.choice.add(candidate{unit: u, number: noGap.seq})
		}
	}
}

// closeGap is for a chosen candidate, once it and those before it in its unit are in memory.
func (a *Adoption) closeGap(c candidate) {
	if of := a.s.functions[c.function].rivalryOf(c.owner, c.key); of != nil && c.seq == 0 {
		of.gap = gap{max(of.gap.seq, c.number), max(of.gap.due, nanos(a.claimUntil))}
	}
}
