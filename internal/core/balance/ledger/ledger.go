// Package ledger keeps what a balancer knows of the steps, sleeps and children that the handler of one task
// has saved, and of its signals: all but their values and results, which are only in the store.
//
// Each change of a Ledger adds the notes that store it to its Notes. The caller writes these with the
// task's record, whose task.Run sums the ledger up.
package ledger

import (
	"fmt"
	"slices"
	"strings"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// What a Ledger takes in memory beside its texts, in bytes: measured, and rounded up.
const (
	BaseBytes    = 1000 // with the subscription to the children
	NameBytes    = 270
	awaitedBytes = 96
)

// Ledger has the names that one task has saved, in their order. A name keeps its index and its kind.
type Ledger struct {
	names  []Name
	byName map[string]int // the index of each name
	texts  int            // bytes of the names and of the IDs of children
	// awaited has, for each open child of a suspension, how many more outcomes each of its waits needs.
	// It is empty unless the task is suspended.
	awaited map[int][]*int
	inbox   inbox
	notes   *Notes
	// seen has the indices of the children with Step.Seen that MarkHandled has yet to look at.
	seen []int32
}

// Name is a step, a sleep or a child, without its Value.
type Name struct {
	task.Step
	ChildID string
	// State is the outcome of a child; None while it has none.
	State task.State

	bytes        int32 // Step.Bytes, with the Value
	outcomeBytes int32 // about task.Input.Bytes of a child's outcome
	signals      []int // the indices of those that it has taken, ascending; never changed
}

// Open reports whether the name is a child whose outcome is yet to come.
func (n *Name) Open() bool { return n.Kind == task.ChildStep && n.State == task.None && !n.Restart }

func (n *Name) failed() bool { return n.State != task.None && n.State != task.Succeeded }

// New returns a Ledger with the names and outcomes of saves, which may be nil.
func New(notes *Notes, saves *task.Saves) *Ledger {
	l := &Ledger{byName: map[string]int{}, notes: notes}
	if saves != nil {
		for i := range saves.Steps {
			l.set(saves.Steps[i])
			if saves.Steps[i].Seen > 0 {
				l.seen = append(l.seen, int32(i))
			}
			if in, ended := saves.Outcomes[i]; ended {
				l.names[i].State, l.names[i].outcomeBytes = in.State, int32(in.Bytes())
			}
		}
		l.loadInbox(saves)
	}
	return l
}

// Len returns the number of names.
func (l *Ledger) Len() int { return len(l.names) }

// At returns the name with an index. The caller must not change it.
func (l *Ledger) At(index int) *Name { return &l.names[index] }

// Index returns the index of a name, or false.
func (l *Ledger) Index(name string) (index int, known bool) {
	index, known = l.byName[name]
	return index, known
}

// Find returns a name, or nil. The error is a *task.StepError: the name is invalid, or of another kind.
func (l *Ledger) Find(name string, kind task.StepKind) (*Name, error) {
	i, known := l.byName[name]
	if !known {
		return nil, task.CheckStepName(name)
	}
	if was := l.names[i].Kind; was != kind {
		return nil, task.StepErrorf(reason.StepNameReused,
			"%q is the name of a %v of this task, and not of a %v: if a deploy has changed that, roll it back",
			name, was, kind)
	}
	return &l.names[i], nil
}

// Growth returns how many names and bytes these steps would add, or the error of Find for one of them.
func (l *Ledger) Growth(steps []task.Step) (names, bytes int, _ error) {
	seen := map[string]bool{}
	for i := range steps {
		step := &steps[i]
		old, err := l.Find(step.Name, step.Kind)
		switch {
		case err != nil:
			return 0, 0, err
		case seen[step.Name]:
			return 0, 0, task.StepErrorf(reason.StepNameReused,
				"one save has the name %q twice: give each call its own name", step.Name)
		case old == nil:
			names++
			bytes += step.Bytes()
		case old.Kind == task.Checkpoint:
			bytes += step.Bytes() - int(old.bytes)
		}
		seen[step.Name] = true
	}
	return names, bytes, nil
}

// Put saves a step, or replaces that of its name. It returns its index, and by how much task.Run.Bytes grows.
func (l *Ledger) Put(step task.Step) (index, more int) {
	index, more = l.set(step)
	l.take(index, &step)
	l.notes.Add(step.Note(index))
	return index, more
}

func (l *Ledger) set(step task.Step) (index, more int) {
	n := Name{Step: step, bytes: int32(step.Bytes())}
	n.Value, n.Dropped = nil, 0
	if step.Kind.StartsTask() {
		n.ChildID = string(step.Value)
	}
	index, known := l.byName[step.Name]
	if known {
		n.Name = l.names[index].Name
	} else {
		index = len(l.names)
		n.Name = strings.Clone(step.Name) // without the memory of its frame
		l.names = append(l.names, Name{})
		l.byName[n.Name] = index
		l.texts += len(n.Name) + len(n.ChildID)
	}
	more = int(n.bytes - l.names[index].bytes)
	l.names[index] = n
	return index, more
}

// Memory returns what the ledger takes, in bytes. It accepts nil.
func (l *Ledger) Memory() int {
	if l == nil {
		return 0
	}
	return BaseBytes + len(l.names)*NameBytes + l.texts + len(l.awaited)*awaitedBytes + l.inbox.memory()
}

// Check verifies that run sums the ledger up, and that only open children are awaited.
func (l *Ledger) Check(run task.Run) error {
	open := l.OpenChildren()
	if run.Names != len(l.names) || run.Open != len(open) || run.Awaited != len(l.awaited) {
		return fmt.Errorf("it counts %+v; it has %d names, %d open and %d awaited children",
			run, len(l.names), len(open), len(l.awaited))
	}
	for index := range l.awaited {
		if _, isOpen := slices.BinarySearch(open, index); !isOpen {
			return fmt.Errorf("it awaits the child %q, which is not open", l.names[index].Name)
		}
	}
	return l.inbox.check(run.Inbox)
}
