package balance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// ledger is what the State knows of a task's task.Saves: all but values and results. These notes change
// only through it. It is read when it is first needed, and stays until the task leaves memory.
type ledger struct {
	names  []savedName
	byName map[string]int
	texts  int // bytes of the names and of the IDs of children
	// awaited has, for each open child of a suspension, how many more outcomes each of its waits needs.
	awaited map[int][]*int

	*noteQueue // the entry's runNotes

	trace     map[string]string // see RunInfo
	lastChild Ref               // that followParent has moved
}

// savedName is a step without its Value.
type savedName struct {
	task.Step
	childID string
	bytes   int32      // Step.Bytes
	state   task.State // of a child; None while it has no outcome
}

func (n *savedName) open() bool {
	return n.Kind == task.ChildStep && n.state == task.None && !n.Restart
}
func (n *savedName) failed() bool { return n.state != task.None && n.state != task.Succeeded }

// find returns the name's entry, or nil. The error says that the name is invalid, or of another kind.
func (l *ledger) find(name string, kind task.StepKind) (*savedName, error) {
	i, known := l.byName[name]
	if !known {
		return nil, task.CheckStepName(name)
	}
	if was := l.names[i].Kind; was != kind {
		return nil, task.StepErrorf(reason.StepNameReused, "%q is the name of a %v of this task: give the %v another name", name, was, kind)
	}
	return &l.names[i], nil
}

// set adds or replaces a name. It returns its index, and by how much task.Run.Bytes grows.
func (l *ledger) set(step task.Step) (index, more int) {
	n := savedName{Step: step, bytes: int32(step.Bytes())}
	if n.Value = nil; step.Kind == task.ChildStep {
		n.childID = string(step.Value)
	}
	index, known := l.byName[step.Name]
	if known {
		n.Name = l.names[index].Name
	} else {
		index, n.Name = len(l.names), strings.Clone(step.Name) // without the memory of its frame
		l.names, l.byName[n.Name] = append(l.names, savedName{}), index
		l.texts += len(n.Name) + len(n.childID)
	}
	more = int(n.bytes - l.names[index].bytes)
	l.names[index] = n
	return index, more
}

// rewriteChild writes the note of a child again.
func (l *ledger) rewriteChild(index int) {
	step := l.names[index].Step
	step.Value = []byte(l.names[index].childID)
	l.notes = append(l.notes, step.Note(index))
}

// memory returns what the ledger takes, in bytes. It accepts nil.
func (l *ledger) memory() int {
	if l == nil {
		return 0
	}
	return ledgerBytes + len(l.names)*nameBytes + l.texts + len(l.awaited)*2*edgeBytes + metadataBytes(l.trace)
}

// ledger returns that of e, or nil.
func (e *entry) ledger() *ledger {
	if e.history == nil {
		return nil
	}
	return e.history.ledger
}

func (e *entry) addLedger() *ledger {
	e.ensureHistory().ledger = &ledger{byName: map[string]int{}, noteQueue: e.runNotes()}
	return e.history.ledger
}

// LoadSaves gives an unfinished task the content of its notes, unless it has that. It returns the
// children whose outcomes the caller must report from now on. The error says that the notes don't
// match the task.
func (s *State) LoadSaves(now time.Time, ref Ref, saves *task.Saves) (open []OpenChild, _ error) {
	e := s.tasks.get(ref)
	if e == nil || e.state.Terminal() || e.ledger() != nil {
		return nil, nil
	}
	if err := e.checkSaves(saves); err != nil {
		return nil, err
	}
	l := e.addLedger()
	for i := range saves.Steps {
		l.set(saves.Steps[i])
		l.names[i].state = saves.Outcomes[i].State
	}
	if e.task.Run().Retried {
		s.markRestarts(e, saves)
	}
	if e.task.Run().Awaited > 0 && !l.await(saves.Waits) {
		s.wake(now, e)
	}
	for i := range l.names {
		if l.names[i].open() {
			open = append(open, OpenChild{i, l.names[i].childID})
		}
	}
	if run := e.task.Run(); run.Open != len(open) { // the store has lost an outcome, which is found again
		run.Open = len(open)
		s.setRun(e, run)
	}
	s.tasks.recharge(e)
	s.runEffect(RunChanged, e)
	return open, nil
}

func (e *entry) checkSaves(saves *task.Saves) error {
	if want := e.task.Run().Names; len(saves.Steps) != want {
		return fmt.Errorf("%w: the store has %d of its %d steps and children", task.ErrDamagedNotes, len(saves.Steps), want)
	}
	return nil
}

// Replay removes from saves what an unfinished task must not get: sleeps that are not over, children to
// start again, and failures that no wait has returned. The indices of its Outcomes then refer to the
// remaining Steps. Call LoadSaves before; the error is as there.
func (s *State) Replay(now time.Time, ref Ref, saves *task.Saves) error {
	e := s.tasks.get(ref)
	if err := e.checkSaves(saves); err != nil {
		return err
	}
	steps, outcomes, wall := saves.Steps[:0], map[int]task.Input{}, s.Wall(now)
	for i, step := range saves.Steps {
		n := &e.ledger().names[i]
		if n.Restart || n.Kind == task.Sleep && n.Ended.After(wall) {
			continue
		}
		if in, ended := saves.Outcomes[i]; ended && (n.state == task.Succeeded || n.Seen > 0) {
			outcomes[len(steps)] = in
		}
		steps = append(steps, step)
	}
	saves.Steps, saves.Outcomes = steps, outcomes
	return nil
}

// checkLedgers verifies that each task.Run sums up its ledger, and that no wake-up is missed.
func (s *State) checkLedgers() error {
	for _, e := range s.tasks.entries {
		if !e.isUnsettled() {
			continue
		}
		if q := e.queuedRunNotes(); q != nil && len(q.notes) > q.saving && !e.d.changed {
			return fmt.Errorf("task %s has saves that nothing will write", e.task.ID)
		}
		if e.ledger() == nil {
			continue
		}
		l, run := e.ledger(), e.task.Run()
		open := len(slices.DeleteFunc(slices.Clone(l.names), func(n savedName) bool { return !n.open() }))
		switch {
		case run.Names != len(l.names) || run.Open != open || run.Awaited != len(l.awaited):
			return fmt.Errorf("task %s counts %+v; it has %d names, %d open and %d awaited children", e.task.ID, run, len(l.names), open, len(l.awaited))
		case run.Awaited > open || run.Awaited > 0 && e.state != task.Scheduled:
			return fmt.Errorf("task %s is %v, and awaits %d of %d open children", e.task.ID, e.state, run.Awaited, open)
		}
	}
	return nil
}
