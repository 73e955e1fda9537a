package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
)

// A task that saves has a ledger.Ledger. It is read when it is first needed, and stays until the task leaves memory.

// runNotes returns the queue for the notes of the ledger and the journal of e, which must be part of a run.
func (e *entry) runNotes() *ledger.Notes {
	h := e.ensureHistory()
	if h.runNotes == nil {
		h.runNotes = &ledger.Notes{}
	}
	return h.runNotes
}

// queuedRunNotes is runNotes for any task; nil if it never had any.
func (e *entry) queuedRunNotes() *ledger.Notes {
	if e.history == nil {
		return nil
	}
	return e.history.runNotes
}

// ledger returns that of e, or nil.
func (e *entry) ledger() *ledger.Ledger {
	if e.history == nil {
		return nil
	}
	return e.history.ledger
}

// addLedger gives e a ledger with the content of saves, which may be nil.
func (e *entry) addLedger(saves *task.Saves) *ledger.Ledger {
	l := ledger.New(e.runNotes(), saves)
	e.history.ledger = l
	return l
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
	l := e.addLedger(saves)
	if e.task.Run().Retried {
		s.prepareRestarts(e, saves)
	}
	if e.task.Run().Awaited > 0 && !l.AwaitStored(saves.Waits) {
		s.wake(now, e)
	}
	for _, i := range l.OpenChildren() {
		open = append(open, OpenChild{i, l.At(i).ChildID})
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
		return fmt.Errorf("%w: the store has %d of its %d steps and children",
			task.ErrDamagedNotes, len(saves.Steps), want)
	}
	return nil
}

// Replay removes from saves what an unfinished task must not get; see ledger.Ledger.Replay. Call LoadSaves
// before; the error is as there.
func (s *State) Replay(now time.Time, ref Ref, saves *task.Saves) error {
	e := s.tasks.get(ref)
	if err := e.checkSaves(saves); err != nil {
		return err
	}
	e.ledger().Replay(s.Clock.At(now), saves)
	return nil
}

// checkLedgers verifies that each task.Run sums up its ledger, and that all its notes will be written.
func (ck *checker) checkLedgers() error {
	for _, e := range ck.core.tasks.entries {
		if !e.isUnsettled() {
			continue
		}
		if q := e.queuedRunNotes(); q != nil && q.Untaken() && !e.d.changed {
			return fmt.Errorf("task %s has saves that nothing will write", e.task.ID)
		}
		if e.ledger() == nil {
			continue
		}
		if err := e.ledger().Check(e.task.Run()); err != nil {
			return fmt.Errorf("task %s: %w", e.task.ID, err)
		}
	}
	return nil
}
