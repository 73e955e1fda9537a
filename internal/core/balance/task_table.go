package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/timers"
	"reparto/internal/core/task"
)

// taskTable owns the entries, and finds them by Ref, by ID, by token and by time.
type taskTable struct {
	runs runCounts

	entries     []*entry          // by Ref.Index
	unused      []uint32          // free indices of entries
	pool        []*entry          // empty entries for reuse
	byID        map[string]*entry // entries that can be found by task ID; see index
	foreign     map[uint64]*entry // tasks of other balancers that lost their worker's session, by token
	timers      timers.Heap       // by Ref.Index; each unfinished task has one
	kept        queue             // finished entries that a client may repeat, oldest first
	charged     Memory            // the sum of the durable tasks' charges
	pinnedBytes int               // the sum of their charge.pinnedBytes
	lastSeq     uint64            // the highest entry.seq so far
	generation  uint32            // the last one given to a task or an assignment
}

func newTaskTable() taskTable {
	return taskTable{byID: map[string]*entry{}, foreign: map[uint64]*entry{}}
}

// nextSeq returns the number of a task that is accepted now.
func (t *taskTable) nextSeq() uint64 {
	t.lastSeq++
	return t.lastSeq
}

func (t *taskTable) nextGeneration() uint32 {
	t.generation++
	return t.generation
}

// get returns the entry of ref, or nil if that is no longer valid.
func (t *taskTable) get(ref Ref) *entry {
	if int(ref.Index) >= len(t.entries) {
		return nil
	}
	if e := t.entries[ref.Index]; e != nil && e.ref == ref {
		return e
	}
	return nil
}

// add returns an empty entry with a new Ref.
func (t *taskTable) add() *entry {
	var e *entry
	if n := len(t.pool); n > 0 {
		e = t.pool[n-1]
		t.pool = t.pool[:n-1]
	} else {
		e = &entry{}
	}
	if n := len(t.unused); n > 0 {
		e.ref.Index = t.unused[n-1]
		t.unused = t.unused[:n-1]
	} else {
		e.ref.Index = uint32(len(t.entries))
		t.entries = append(t.entries, nil)
	}
	e.ref.Generation = t.nextGeneration()
	t.entries[e.ref.Index] = e
	return e
}

// maxPooledEntries is how many empty entries are kept for reuse. The rest is left to
// the garbage collector, so that memory shrinks again after a long queue.
const maxPooledEntries = 4096

// free removes a finished entry from the tables.
func (t *taskTable) free(e *entry) {
	t.discharge(e)
	if e.indexed {
		delete(t.byID, e.task.ID)
	}
	if e.foreign() {
		for _, p := range e.past() {
			delete(t.foreign, p.token)
		}
	}
	if len(t.entries) > maxPooledEntries && len(t.unused) == len(t.entries)-1 {
		// This was the last entry: release the tables, which never shrink otherwise. Old
		// Refs stay invalid because generations continue.
		t.byID = map[string]*entry{}
		t.entries, t.unused, t.timers = nil, nil, timers.Heap{}
	} else {
		t.entries[e.ref.Index] = nil
		t.unused = append(t.unused, e.ref.Index)
	}
	if len(t.pool) < maxPooledEntries {
		h := e.history
		if h != nil {
			clear(h.late[:cap(h.late)])
			*h = attemptHistory{late: h.late[:0], past: h.past[:0]}
		}
		*e = entry{history: h}
		t.pool = append(t.pool, e)
	}
}

// index adds e to byID. Most tasks are never in it: only those with an ID that the
// client chose, durable ones, and those that a worker may report under a token that it
// no longer holds. If another task already has the same ID, that one stays.
func (t *taskTable) index(e *entry) {
	if !e.indexed && t.byID[e.task.ID] == nil {
		t.byID[e.task.ID], e.indexed = e, true
	}
}

// addPast records a past attempt of e, and lets its worker find e.
func (t *taskTable) addPast(e *entry, p pastAttempt) {
	if e.foreign() {
		t.foreign[p.token] = e
	} else {
		t.index(e)
	}
	if past := e.ensureHistory().past; len(past) >= task.MaxAttemptsKept {
		e.history.past = slices.Delete(past, 0, 1)
	}
	e.history.past = append(e.history.past, p)
}

// named returns the task that a worker names in a claim or in a late answer, or nil.
// Foreign tasks are found by the token of their attempt, since a task of this balancer
// may have the same ID.
func (t *taskTable) named(taskID string, token uint64) *entry {
	if e := t.foreign[token]; e != nil {
		return e
	}
	return t.byID[taskID]
}

// dropIfExpired reports whether e is a durable task that was kept and has expired, and
// removes it if so. Tick may reach it later, because the kept entries are in order of
// arrival.
func (t *taskTable) dropIfExpired(now time.Time, e *entry) bool {
	if until := e.keptUntil(); e.d == nil || until.IsZero() || until.After(now) {
		return false
	}
	t.dropKept(e)
	return true
}

func (t *taskTable) dropKept(e *entry) {
	t.kept.remove(e)
	t.free(e)
}

// expireKept removes the oldest kept entries while their time has passed.
func (t *taskTable) expireKept(now time.Time) {
	for k := t.kept.head; k != nil && !k.keptUntil().After(now); k = t.kept.head {
		t.dropKept(k)
	}
}

// taskCounts counts the tasks in the tables by state and kind.
type taskCounts struct {
	queued, scheduled, running int
	queuedSubmitted            int // the queued tasks that are not durable
	bytes                      int // of all tasks without an outcome that are not durable
	foreignBytes               int // the foreignContent among bytes

	durables        int // durable tasks that have no outcome on disk
	unsettled       int // those of them that have an outcome
	runningDurables int
	resident        int // bytes of durable payloads and metadata in memory

	keys int // in use, of all functions
}

func (c *taskCounts) addQueued(e *entry, sign int) {
	c.queued += sign
	if e.d == nil {
		c.queuedSubmitted += sign
	}
}

// waitingDurables counts the durable tasks that are queued or scheduled.
func (c *taskCounts) waitingDurables() int { return c.durables - c.unsettled - c.runningDurables }

// btoi returns 1 for true, and 0 for false.
func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
