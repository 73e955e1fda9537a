package balance

import (
	"cmp"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Adoption restores the tasks of another balancer while this one works.
type Adoption struct {
	s          *State
	claimUntil time.Time // of a round: when it began
	// marks has every sixteenth task that was put into each queue, in their order. The
	// search for the place of the next one begins at the nearest: pages are in the order of
	// IDs, which may have nothing to do with that of the queue.
	marks map[queuePlace][]mark
	added int
	// gone holds the IDs of the tasks that have left memory during the present page and the one
	// before. A page that was read meanwhile may still have them as unfinished and warm.
	gone [2]map[string]struct{}
	// Left counts the tasks that were left out because memory is full, and inLines those of each
	// function with lines. Rounds add them; see rotation.go.
	Left    int
	inLines map[*function]int
	// A round has a choice for the reserve, and the IDs that RecallLeftOut has added meanwhile.
	choice   *choice
	recalled map[string]struct{}
	counts   leftOutCounts // what a round has left out
	mayEnd   int           // how many more tasks endOutOfTurn may end
	// Cooling counts the added tasks that leave memory with their next write. The caller resets it.
	Cooling int
}

// mark is a task in a queue, with its rank and number when it was put there.
type mark struct {
	rank int64
	seq  uint64
	ref  Ref
}

type queuePlace struct {
	fn         *function
	owner, key string
	index      int
}

// Adopt begins an Adoption, and ends the one before. Tasks that were RUNNING wait until
// claimUntil for their workers. Call it before the first page is read, and End after the
// last.
func (s *State) Adopt(claimUntil time.Time) *Adoption {
	s.adoption = &Adoption{s: s, claimUntil: claimUntil, marks: map[queuePlace][]mark{}, gone: [2]map[string]struct{}{{}, {}}, inLines: map[*function]int{}}
	return s.adoption
}

// EndPage reports that a page is added, and that the read of any but the next one has yet to begin.
// It keeps the memory of the Adoption from growing with the journal.
func (a *Adoption) EndPage() {
	a.gone[0], a.gone[1] = a.gone[1], a.gone[0]
	if clear(a.gone[0]); len(a.marks) > a.s.window() {
		clear(a.marks)
	}
}

func (a *Adoption) isGone(id string) bool {
	_, now := a.gone[0][id]
	_, before := a.gone[1][id]
	return now || before || a.s.changes.leftovers.Has(id)
}

// End ends the Adoption.
func (a *Adoption) End() {
	if a.s.adoption == a {
		a.s.adoption = nil
	}
}

// Add restores a page of records; see Restore. It skips tasks that are here or have
// left meanwhile. It returns how many it has added, and how many it left out
// because a submitted task has the same ID: these must be added again later.
func (a *Adoption) Add(now time.Time, page []task.Record) (added, left int) {
	s := a.s
	s.deferAssigning()
	for i := range page {
		r := &page[i]
		if a.isGone(r.ID) {
			continue
		}
		s.ForgetKept(r.ID)
		other := s.tasks.byID[r.ID]
		if other != nil && other.d != nil {
			other.d.hides = true
		}
		switch {
		case other != nil && other.d != nil && (a.choice == nil || other.d.stored != task.None || other.seq == r.Seq):
			a.review(other, r)
			continue
		case other != nil && a.choice == nil:
			left++
			continue
		case other != nil || s.rotation.holds(now, r.ID):
			a.leaveOut(now, r)
			continue
		case !a.fits(r):
			if !a.endOutOfTurn(now, r) {
				a.leaveOut(now, r)
			}
			continue
		}
		e := s.tasks.get(s.Restore(now, r, a.claimUntil))
		if a.choice != nil {
			s.countLeftOut(&s.rotation.counts, r, -1)
		}
		s.replaceReturned(now, e)
		a.review(e, r)
		s.offer(e)
		if a.Cooling += btoi(e.d.offered); e.state == task.Queued && !e.parked() {
			a.sort(e)
			s.assignWaiting(now, e.fn)
		}
		added++
	}
	s.assignDeferred(now)
	return added, left
}

// fits reports whether there is room for a task. One that can become cold may use the headroom.
func (a *Adoption) fits(r *task.Record) bool {
	s, most := a.s, a.s.opt.MaxWarmTasks
	if s.cold.enabled && !staysWarm(&r.Task, s.functions[r.Function]) {
		most += s.sixteenths(1) / 2
	} else if s.fillsMemory() {
		most = 0
	}
	return s.occupied()-a.Cooling < most || r.State == task.Running // a worker may claim that
}

// TakeMissing reports whether, since the last call, the store has refused a task because of
// which an Adoption skipped the stored one. That happens if a client repeats a task during
// its adoption. Then the journals must be adopted again.
func (s *State) TakeMissing() (missing bool) {
	missing, s.changes.missing = s.changes.missing, false
	return missing
}

// sort moves e from the end of its queue to its place in order of rank.
func (a *Adoption) sort(e *entry) {
	f := e.fn
	if a.added%16 != 0 && e.prev != nil && e.prev.before(e) { // it is in its place, and needs no mark
		a.added++
		return
	}
	f.queue.remove(e)
	at := queuePlace{f, e.task.Owner, e.task.Key, e.queueIndex()}
	marks := a.marks[at]
	i, _ := slices.BinarySearchFunc(marks, e, func(m mark, e *entry) int {
		return cmp.Or(cmp.Compare(m.rank, e.rank), cmp.Compare(m.seq, e.seq))
	})
	var near *entry
	left := i // marks[left:i] have left the queue
	for ; left > 0 && near == nil; left-- {
		near = a.s.tasks.get(marks[left-1].ref)
		if near != nil && !near.sharesQueue(e) {
			near = nil
		}
	}
	if near != nil {
		left++
	}
	f.queue.insert(e, near)
	marks = slices.Delete(marks, left, i)
	if a.added%16 == 0 || len(marks) == 0 {
		marks = slices.Insert(marks, left, mark{e.rank, e.seq, e.ref})
	}
	a.added++
	a.marks[at] = marks
}
