// Package journal keeps what a handler needs, beside its saved values, to decide the same way in each pass: the
// failures of its calls, and the order in which it has made calls and received their outcomes.
//
// A Journal holds the entries and makes the records. An Order releases the outcomes of one pass. The mutex of their
// owner guards both.
package journal

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"reparto/worker/internal/standin"
)

// MaxBytes is the contract's limit for all records of a task, each of which counts RecordOverhead more than it has.
const (
	MaxBytes       = 768 << 10
	RecordOverhead = 8
)

// ID identifies a call in all passes. IDs are stored, so the functions that make them must not change.
type ID uint64

// Inner returns the ID for a call of this kind and name that the function of the step id makes. The handler is 0.
func (id ID) Inner(kind byte, name string) ID {
	var start [9]byte
	binary.BigEndian.PutUint64(start[:], uint64(id))
	start[8] = kind
	h := fnv.New64a()
	_, _ = h.Write(start[:]) // a hash does not fail
	_, _ = h.Write([]byte(name))
	return ID(h.Sum64())
}

// Try returns the ID of a call that n others with the same result of Inner precede.
func (id ID) Try(n int) ID {
	const step = 0x9e3779b97f4a7c15
	return id + ID(n)*step
}

// Failure is the outcome of a call that has failed.
type Failure struct {
	Note
	// Error is a result of standin.Save.
	Error []byte
	// Panicked means that the step's function has panicked with the error, or with its text.
	Panicked bool
	// Cancel says whether the call's context had ended, and Took after what time; at most LongestTook.
	Cancel Cancel
	Took   time.Duration
	// Then is the next call of the same function; 0 if that is unknown.
	Then ID
	// Acted means that the handler went on to another step or child.
	Acted bool
	// Rehearsed means that a copy of the error has led to the same calls. If they change later, the code has changed.
	Rehearsed bool
	Mode      Mode
	Age       Age
	// WaitTimeout means that the error is the timeout of a wait.
	WaitTimeout bool
	// Next is set if the step is tried again, so that the handler does not get the error.
	Next *NextTry

	marks  int  // how many precede it
	stored bool // a record may have it
	queued bool // the next record will have it
}

// Stored reports whether a record may have the failure.
func (f *Failure) Stored() bool { return f.stored }

// Note is the part of a failure that 0.5.0 does not write.
type Note struct {
	// Name is that of the call.
	Name string `json:"name"`
	// Outlived means that the handler has since changed a checkpoint that it had read before the call.
	Outlived bool `json:"outlived,omitempty"`
	// Tests are those that the handler has made of a copy of the error, on its way to Failure.Then. They must stay the
	// last fields: a worker up to 0.10.0 takes them for a part of the error, and keeps them there.
	standin.Tests
}

// NextTry is the pause between a failed try of a step and the next one.
type NextTry struct {
	// Pause is at most LongestPause.
	Pause time.Duration
	// Sleep is N of the sleep NAME~retry/N; 0 if the handler pauses in its slot.
	Sleep int
}

// LongestPause limits NextTry.Pause.
const LongestPause = 10 * 365 * 24 * time.Hour

// LongestTook limits Failure.Took.
const LongestTook = 24 * time.Hour

// Cancel says why the context of a failed call had ended.
type Cancel byte

// The values of Cancel.
const (
	NotCancelled Cancel = iota
	Cancelled
	TimedOut
)

// Mode says how a failure is replayed. It rises when the handler treats the replay differently from the original.
type Mode byte

// The modes.
const (
	Replay       Mode = iota // return a copy of the error
	AwaitTimeout             // first wait until the context has timed out again, however long that takes
	RunAgain                 // call the step's function, unless the process has the original
)

// Age says whether a failure is from before the last retry.
type Age byte

// The ages.
const (
	Fresh Age = iota
	Old
	// Behind means Old. Only workers up to 0.11.0 write it.
	Behind
)

// Journal is the journal of a task, as one pass knows and changes it.
type Journal struct {
	failures map[ID]*Failure
	// events are the items opCalled and opReceived, in their order. A voided one has the op 0.
	events []item
	// parallel means that calls have come from several goroutines. Until then, no record has events.
	parallel bool
	// received means that an event opReceived is queued or stored. Until then, no decision depends on the order.
	received bool
	marks    marks

	// unconfirmed are the items that follow the confirmed ones, which the balancer has stored.
	unconfirmed []item
	confirmed   int
	// needed is how many items must be confirmed before the handler begins something.
	needed int
	// streak describes the last items if they are all failures of one name.
	streak struct {
		name   ID
		needed int // before them
	}
	// outdated means that the stored records have something that must not stay.
	outdated bool
	// unreadable means that some records are not of this format.
	unreadable bool
	// full means that the balancer takes no further record.
	full bool
	// bytes is at least the size of the stored records.
	bytes int
}

// Load returns the journal with these records. One that can't be read voids those before it, too.
func Load(records [][]byte) *Journal {
	j := &Journal{failures: map[ID]*Failure{}}
	var items []item
	for _, b := range records {
		j.bytes += len(b) + RecordOverhead
		r, ok := decode(b)
		switch {
		case !ok:
			items, j.unreadable = nil, true
		case r.first <= len(items): // otherwise it continues records that are void
			items = append(items[:r.first], r.items...)
		}
	}
	j.apply(items)
	j.confirmed = len(items)
	j.parallel = len(j.events) > 0
	return j
}

func (j *Journal) apply(items []item) {
	receivedAt := map[ID]int{}
	for _, it := range items {
		switch it.op {
		case opCalled:
			j.events = append(j.events, it)
		case opReceived:
			receivedAt[it.call] = len(j.events)
			j.events = append(j.events, it)
			j.received = true
			j.marks.decide(it.marks)
		case opBegun:
			j.marks.add(it.call)
		case opVoided:
			if at, ok := receivedAt[it.call]; ok {
				j.events[at].op = 0
			}
		case opFailed:
			it.failure.stored = true
			j.failures[it.call] = it.failure
			j.marks.decide(it.failure.marks)
		case opForgotten:
			delete(j.failures, it.call)
		}
	}
}

// Unreadable reports whether Load has ignored records.
func (j *Journal) Unreadable() bool { return j.unreadable }

// Parallel reports whether calls have come from several goroutines, in this pass or an earlier one.
func (j *Journal) Parallel() bool { return j.parallel }

// SetParallel makes the records have all events, also those that are past.
func (j *Journal) SetParallel() {
	if j.parallel {
		return
	}
	j.parallel = true
	for _, event := range j.events {
		j.queueEvent(event)
	}
}

func (j *Journal) addEvent(event item) {
	j.events = append(j.events, event)
	if j.parallel {
		j.queueEvent(event)
	}
}

func (j *Journal) queueEvent(event item) {
	j.unconfirmed = append(j.unconfirmed, event)
	if event.op == opReceived {
		j.received = true
		j.marks.decide(len(j.marks.names))
	}
	if j.received {
		j.needAll()
	}
}

// KeepCalls makes the next record needed although no outcome was received. The next pass then knows which calls to
// expect before it lets one of them win.
func (j *Journal) KeepCalls() { j.needAll() }

func (j *Journal) needAll() {
	j.needed = j.confirmed + len(j.unconfirmed)
	j.streak.name = 0
}

// void removes the event opReceived at this index.
func (j *Journal) void(index int) {
	j.unconfirmed = append(j.unconfirmed, item{op: opVoided, call: j.events[index].call})
	j.events[index].op = 0
	j.needAll()
}

// Failure returns the failure of a call, or nil.
func (j *Journal) Failure(call ID) *Failure { return j.failures[call] }

// Fail adds the failure of a call, which is a Try of name.
func (j *Journal) Fail(call, name ID, f *Failure) {
	streak := j.streak
	if streak.name != name {
		streak.name, streak.needed = name, j.needed
	}
	f.marks = len(j.marks.names)
	j.marks.decide(f.marks)
	j.failures[call] = f
	j.Changed(call)
	j.streak = streak
}

// Changed must follow each change of a Failure.
func (j *Journal) Changed(call ID) {
	f := j.failures[call]
	if f == nil || f.queued {
		return
	}
	f.queued = true
	j.unconfirmed = append(j.unconfirmed, item{op: opFailed, call: call, failure: f})
	j.needAll()
}

// Revised is Changed for a change that must be stored also if this pass fails.
func (j *Journal) Revised(call ID) {
	j.outdated = true
	j.Changed(call)
}

// Forget removes the failure of a call, if it has one.
func (j *Journal) Forget(call ID) {
	f := j.failures[call]
	if f == nil {
		return
	}
	delete(j.failures, call)
	j.outdated = j.outdated || f.stored
	j.unconfirmed = append(j.unconfirmed, item{op: opForgotten, call: call})
	j.needAll()
}

// Needed returns the mark that must be Confirmed before the handler begins something. If the last items are failures
// of the name except, they don't count.
func (j *Journal) Needed(except ID) (mark int) {
	if except != 0 && except == j.streak.name {
		return j.streak.needed
	}
	return j.needed
}

// Confirmed reports whether nothing up to a mark is left to store.
func (j *Journal) Confirmed(mark int) bool { return j.confirmed >= mark || j.full }

// Take returns the next record, and the mark for Confirm. Without that, the next record repeats its items.
func (j *Journal) Take() (_ []byte, mark int) {
	for _, it := range j.unconfirmed {
		if it.failure != nil {
			it.failure.stored, it.failure.queued = true, false
		}
	}
	b := record{j.confirmed, j.unconfirmed}.encode()
	j.bytes += len(b) + RecordOverhead
	return b, j.confirmed + len(j.unconfirmed)
}

// Confirm notes that a record from Take is stored.
func (j *Journal) Confirm(mark int) {
	j.unconfirmed = j.unconfirmed[mark-j.confirmed:]
	j.confirmed = mark
}

// SetFull notes that the balancer has no room for a record.
func (j *Journal) SetFull() { j.full = true }

// Full reports whether SetFull was called.
func (j *Journal) Full() bool { return j.full }

// Last returns the record for the result of a pass. A pass that has failed needs none for its last items, since it
// has begun nothing after them.
func (j *Journal) Last(suspended bool) (_ []byte, replaces bool) {
	if j.outdated || j.unreadable {
		return j.Whole(), true
	}
	if !suspended || j.Confirmed(j.needed) {
		return nil, false
	}
	last, _ := j.Take()
	if j.bytes <= MaxBytes {
		return last, false
	}
	if all, fits := j.whole(); fits { // it lacks repeated and forgotten items
		return all, true
	}
	return nil, false
}

// Whole returns a record that replaces all others.
func (j *Journal) Whole() []byte {
	all, _ := j.whole()
	return all
}

// whole is Whole. If there is too much, it leaves out marks, then the order, and then failures.
func (j *Journal) whole() (_ []byte, fits bool) {
	var all record
	room := MaxBytes - RecordOverhead
	for _, call := range slices.Sorted(maps.Keys(j.failures)) {
		if f := j.failures[call]; f.stored || !j.full {
			all.items = append(all.items, item{op: opFailed, call: call, failure: f})
		}
	}
	for _, event := range j.events {
		if j.parallel && event.op != 0 {
			all.items = append(all.items, event)
		}
	}
	if len(all.items) > 0 {
		for _, name := range j.marks.names {
			all.items = append(all.items, item{op: opBegun, call: name})
		}
	}
	for fits = true; len(all.items) > 0; fits = false {
		b := all.encode()
		if len(b) <= room {
			return b, fits
		}
		all.items = all.items[:len(all.items)*9/10]
	}
	return nil, fits
}
