package postgres

import (
	"cmp"
	"slices"

	"reparto/internal/core/task"
)

// entry is the effect of all changes of one task, or of one setting, in a Write: the rows to
// delete first, and the rows to store afterwards.
type entry struct {
	id       string
	forget   forgetting
	seq      uint64       // see task.Change.Seq
	forgetIn []task.State // final states in which the task is deleted, regardless of forget
	change   task.Change  // its Record or Setting may be nil
	// after is the index of the last change that deletes the task, or -1. The verdict does
	// not apply to earlier changes.
	after int
	// payload is that of a new task. The task's record may have been replaced since.
	payload  []byte
	metadata map[string]string // of a new task, or the latest replacement
	record   []byte            // its encoded record, if the task has notes
	verdict  task.Verdict
	hash     string // see hashTakenBy
	lane     uint8  // see writeInLanes
}

type forgetting uint8

const (
	nothing    forgetting = iota
	unfinished            // if it is unfinished and held here
	always
)

// subject identifies a task, if kind is 0, or a setting.
type subject struct {
	kind task.SettingKind
	name string
}

// folded holds the entries of a Write in ascending order of their unique hashes and ids, so that two
// balancers lock common rows in the same order.
type folded struct {
	entries []*entry
	swaps   []*entry       // they are also at the end of entries
	of      []*entry       // the entry of each change; nil if it has a verdict already
	early   []task.Verdict // verdicts before the Write; nil if all are Stored
}

// fold combines changes of the same subject.
func fold(changes []task.Change) *folded {
	f := &folded{of: make([]*entry, len(changes)), entries: make([]*entry, 0, len(changes))}
	all := make([]entry, 0, len(changes)) // never grows: others point to it
	known := make(map[subject]*entry, len(changes))
	var notes []*entry // they come first, so that they precede the outcomes of their tasks
	for i := range changes {
		c := &changes[i]
		if err := c.Check(); err != nil {
			f.refuse(i, task.Refused, err.Error())
			continue
		}
		if c.Swap != nil {
			f.addSwap(c, i)
			continue
		}
		if c.NotesOf != "" {
			all = append(all, entry{change: *c, after: -1})
			f.of[i], notes = &all[len(all)-1], append(notes, &all[len(all)-1])
			continue
		}
		key := subject{}
		switch {
		case c.Record != nil:
			key.name = c.Record.ID
		case c.Setting != nil:
			key = subject{c.Setting.Kind, c.Setting.Name}
		default:
			key.name = c.Forget
		}
		e := known[key]
		if e == nil {
			all = append(all, entry{id: key.name, after: -1})
			e = &all[len(all)-1]
			known[key] = e
			f.entries = append(f.entries, e)
		}
		f.of[i] = e
		switch {
		case c.Setting != nil:
			e.change = *c
		case c.Forget != "":
			e.forgetTask(c, i)
		case c.New && e.change.Record != nil:
			f.refuse(i, task.Conflict, conflictNew)
		default:
			e.store(c)
		}
	}
	slices.SortFunc(f.entries, func(a, b *entry) int {
		switch {
		case a.hash != b.hash: // unique hashes are locks too
			return cmp.Compare(a.hash, b.hash)
		case a.hash != "": // the first one gets it
			return cmp.Compare(a.change.Record.Seq, b.change.Record.Seq)
		}
		return cmp.Compare(a.id, b.id)
	})
	f.entries = append(slices.Insert(f.entries, 0, notes...), f.sortedSwaps()...)
	return f
}

// forgetTask adds the i-th change of the Write, which deletes the task.
func (e *entry) forgetTask(c *task.Change, i int) {
	r := e.change.Record
	switch {
	case c.Was.Terminal():
		e.forgetIn = append(e.forgetIn, c.Was)
	case !c.Unfinished || r != nil && !e.change.New && e.change.Was.Terminal() && !r.State.Terminal():
		e.forget = always
	case r != nil && r.State.Terminal():
		return // it is finished by now
	default:
		e.forget, e.seq = max(e.forget, unfinished), c.Seq
	}
	e.change, e.payload, e.metadata, e.after = task.Change{}, nil, nil, i
	e.hash = ""
}

// store adds a change that stores a record.
func (e *entry) store(c *task.Change) {
	before := e.change
	e.change = *c
	switch {
	case c.New:
		e.payload, e.metadata = c.Record.Payload, c.Record.Metadata
	case before.Record != nil:
		e.change.New, e.change.Was, e.change.WasCold = before.New, before.Was, before.WasCold
		e.change.Notes = slices.Concat(before.Notes, c.Notes)
		e.change.EndMarks = slices.Concat(before.EndMarks, c.EndMarks)
		e.change.FromAttempt, e.change.Resumed = min(before.FromAttempt, c.FromAttempt), before.Resumed || c.Resumed
		e.change.ReplacesContent = before.ReplacesContent || c.ReplacesContent
	}
	if c.ReplacesContent {
		e.metadata = c.Record.Metadata
	}
	e.hash = hashTakenBy(&e.change)
}

func (f *folded) refuse(i int, code task.VerdictCode, reason string) {
	if f.early == nil {
		f.early = make([]task.Verdict, len(f.of))
	}
	f.early[i], f.of[i] = task.Verdict{Code: code, Reason: reason}, nil
}

// verdicts returns the verdict on each change, or nil if all are stored.
func (f *folded) verdicts(changes []task.Change) []task.Verdict {
	all := f.early
	for i, e := range f.of {
		if e == nil || e.verdict.Code == task.Stored || i < e.after || e.verdict.Code == task.Conflict && changes[i].Forget != "" && changes[i].Swap == nil {
			continue
		}
		if all == nil {
			all = make([]task.Verdict, len(f.of))
		}
		all[i] = e.verdict
	}
	return all
}
