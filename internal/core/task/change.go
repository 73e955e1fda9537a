package task

import (
	"errors"
	"fmt"
)

// Change is one change for a store to write. Exactly one of Record, NotesOf, Forget and Setting
// is set, or only Swap.
type Change struct {
	// Record is the task's new state. Its Payload and Metadata count only if New or ReplacesContent is set;
	// other changes leave the stored ones as they are.
	Record *Record
	New    bool
	// ReplacesContent means that the Metadata of Record replaces the stored one. Record must have the stored Payload,
	// which a store may write again.
	ReplacesContent bool
	// Was is the task's state in the store; None if New. With Forget it is None, or a final
	// state: the task is then deleted only if it is stored in that state. In a Write, such a
	// change must precede all records of the task.
	Was State
	// FromAttempt is the lowest number of an attempt in Record that may differ from the
	// stored one. If it is above the last number, none differs. Record contains all
	// attempts in any case.
	FromAttempt int
	// Resumed means that an attempt from FromAttempt on was stored as ended, and now runs
	// again, has ended differently or has lost its stack. The store must discard the stored end.
	Resumed bool
	// Abridged is how many bytes of the stored attempts Record lacks. The dispatcher adds them with
	// CompleteAttempts, so stores ignore it.
	Abridged int
	// Callback is a QUEUED task, with its payload and metadata, that is stored if and only if the
	// outcome in Record is, even after an error or a crash. It replaces a task of its ID, so the
	// change can be repeated, and it needs no room for new tasks. In a Write, no other change of
	// the two tasks may follow.
	Callback *Record
	// EndMarks are the names of marks of the kind EndMark. They are stored if Record is, even after an error or a
	// crash, and need no room. They may exist already.
	EndMarks []string
	// Notes of the task are set or deleted if and only if Record is stored. Its other notes stay. A
	// later one replaces an earlier one of its name. Record.HasNotes must be true.
	Notes []Note
	// NotesOf is the ID of a task of which only Notes change. The store ignores the change unless the
	// task is unfinished and this balancer holds it. In a Write, it must precede all other changes of
	// the task. The stored record must have HasNotes, or get it by this Write.
	NotesOf string
	// Cold is the index entry of Record; nil: it has none from now on. WasCold must be set if the
	// store may have one.
	Cold    *Cold
	WasCold bool
	// Limited says that the function of Record has limits, for which its tasks without a key count as one key. It is
	// not stored.
	Limited bool

	// Forget is the ID of a task to delete; see also Was. It is no error if the task
	// does not exist. For a cold task, see Forgets.
	Forget string
	// Unfinished restricts Forget to a task that this balancer holds and that has no
	// final state. It removes what a failed Write of a new task may have left, without
	// deleting a finished task of the same ID or one of another balancer.
	Unfinished bool
	Seq        uint64 // with Unfinished: that of the new task

	// Setting replaces the setting of the same kind and name; if Unset, it deletes it.
	Setting *Setting
	Unset   bool

	// Swap stands alone, or accompanies a New record or an Unfinished Forget. The store
	// writes both or neither, also if it crashes. The verdict is Conflict if the setting has
	// changed. The Write must have no other change of the task, except an earlier Forget.
	Swap *Swap
	// PairedSwap is a second setting of the same kind, for a Swap that stands alone. The store writes both settings or
	// neither, and the verdict is Conflict if either has changed. Both bodies of PairedSwap may be empty. A shared
	// store reports the change as Inbox.Settings, also to this balancer, whose caller may have stopped waiting.
	PairedSwap *Swap
}

// Key identifies the subject of the change in messages: a task's ID, or a setting.
func (c *Change) Key() string {
	switch {
	case c.Record != nil:
		return c.Record.ID
	case c.NotesOf != "":
		return c.NotesOf
	case c.Swap != nil && c.Forget == "":
		return c.Swap.Kind.String() + " " + c.Swap.Name
	case c.Setting == nil:
		return c.Forget
	}
	return c.Setting.Kind.String() + " " + c.Setting.Name
}

// Check returns an error if the change is invalid for every store.
func (c *Change) Check() error {
	if c.Callback != nil {
		if err := c.checkCallback(); err != nil {
			return err
		}
	}
	if c.Cold != nil {
		if err := c.checkCold(); err != nil {
			return err
		}
	}
	if len(c.Notes) > 0 {
		if err := c.checkNotes(); err != nil {
			return err
		}
	}
	set := 0
	for _, is := range [...]bool{c.Record != nil, c.NotesOf != "", c.Forget != "", c.Setting != nil} {
		if is {
			set++
		}
	}
	if c.Swap != nil {
		if err := c.checkSwap(); err != nil || set == 0 {
			return err
		}
	}
	switch r := c.Record; {
	case set != 1:
		return errors.New("a change must set one of Record, NotesOf, Forget and Setting")
	case c.Setting != nil && (c.Setting.Kind == 0 || c.Setting.Name == ""):
		return errors.New("the setting has no kind or no name")
	case r == nil:
		return nil
	case r.ID == "":
		return errors.New("the task has no ID")
	case r.State == None || r.State > Expired:
		return fmt.Errorf("the task has the unknown state %d", r.State)
	}
	return nil
}

// Verdict is the result for one change of a Write that did not fail.
type Verdict struct {
	Code VerdictCode
	// Reason explains to people why the change was not stored; empty if Code is Stored.
	Reason string
}

// VerdictCode is the kind of a Verdict.
type VerdictCode uint8

// The verdicts on a change.
const (
	// Stored: the change is on disk.
	Stored VerdictCode = iota
	// Refused: the store can't hold the change, and a retry would fail too. The stored
	// state of the task is unchanged.
	Refused
	// Conflict: the task is New, but the store already has a task of that ID, which is
	// unchanged.
	Conflict
	// NoRoom: the task is New or the change has NotesOf, and the store is nearly full. A retry may
	// succeed later. Other changes of stored tasks are still written.
	NoRoom
	// Postponed: the change has the outcome or notes of a stored task, and the store has no room.
	// The stored state of the task is unchanged. Repeat the change in later Writes.
	Postponed
)

// ErrDiskFull means that a store has no room for results, so no task should start. It still
// deletes tasks.
var ErrDiskFull = errors.New("the disk is full")

// Page selects a part of a listing in the store's own order.
type Page struct {
	// After is the position that the previous page returned; empty: the first page.
	After string
	// Limit is the maximum number of records in a page; at least 1.
	Limit int
	// Journal selects the tasks of one node journal, in a store that several balancers share, whichever
	// holds it. 0: those of all journals that the balancer holds.
	Journal uint32
	// Reuse is an earlier page, whose memory the store may use for this one.
	Reuse []Record
}

// Setting is a fact that a balancer stores beside its tasks. Stores do not interpret it,
// so a new kind needs no change to them.
type Setting struct {
	Kind SettingKind
	Name string // not empty
	Body []byte // may be empty
}

// SettingKind is the meaning of a Setting. The numbers are stored: never reuse one for
// another kind. A balancer ignores kinds that it does not know. The PostgreSQL store uses 102 itself.
type SettingKind uint8

// PausedFunction: tasks of the function Name are not assigned to workers. Body is empty.
const PausedFunction SettingKind = 1

// ResumedFunction: the last pause of the function Name ended at the time in Body, as time.Time.MarshalText writes it.
const ResumedFunction SettingKind = 23

func (k SettingKind) String() string {
	if k == Schedule {
		return "schedule"
	}
	if k == PausedFunction {
		return "paused function"
	}
	return fmt.Sprintf("setting of kind %d", uint8(k))
}
