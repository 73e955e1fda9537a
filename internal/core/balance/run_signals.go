package balance

import (
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
)

// A signal is a note of its task, which a caller writes. It is no progress of the handler: it renews no attempts,
// and does not set HasSaves. The handler takes it with a receive, which is a step. The ledger chooses the signal,
// so each is taken once, in the order of arrival.

// Inbox takes the signals for one unfinished task. It is valid until the next fact that is not its own.
//
//	in, ok := s.Inbox(ref)
//	if !in.Open() { … }   // read the notes, call LoadSaves, and begin again
//	existed, err := in.Add(now, signal)   // answer after the next write
type Inbox struct {
	s *State
	e *entry
}

// Inbox returns false unless the task is durable and unfinished, also in the store.
func (s *State) Inbox(ref Ref) (Inbox, bool) {
	e := s.tasks.get(ref)
	return Inbox{s, e}, e != nil && e.d != nil && !e.state.Terminal() && e.confirmed()
}

// Task returns the task, which the caller must not change.
func (in Inbox) Task() *task.Task { return &in.e.task }

// Open reports whether the signals of the task are known. Add needs that.
func (in Inbox) Open() bool { return in.s.openLedger(in.e) }

// Add saves a signal unless the task has it, and wakes a task that waits for it. The error is a *task.StepError
// or a *QueueFullError.
func (in Inbox) Add(now time.Time, signal task.Signal) (existed bool, _ error) {
	s, e, l := in.s, in.e, in.e.ledger()
	if first := l.FindSignal(&signal); first != nil {
		return true, first.CheckRepeat(&signal)
	}
	if err := in.admit(&signal); err != nil {
		return false, err
	}
	signal.Sent = s.Clock.At(now)
	waitIsOver := l.AddSignal(&signal)
	run := e.task.Run()
	run.Inbox.Signals++
	run.Inbox.Unread++
	run.Inbox.Bytes += int32(signal.Bytes())
	s.setRun(e, run)
	s.tasks.recharge(e)
	if waitIsOver {
		e.returned = 0
		s.wake(now, e)
	}
	return false, nil
}

func (in Inbox) admit(signal *task.Signal) error {
	s, e, run := in.s, in.e, in.e.task.Run()
	switch limit := s.savedLimit(signalsShare); {
	case e.ledger().InboxClosed():
		return task.StepErrorf(reason.InboxClosed, "the task's handler has closed its inbox: send to another task")
	case run.Inbox.Signals >= task.MaxSignals:
		return task.StepErrorf(reason.InboxFull,
			"the task has got %d signals, which is the limit: let its handler begin again", task.MaxSignals)
	case run.SavedBytes()+signal.Bytes() > limit:
		return task.StepErrorf(reason.InboxFull, "with this signal, the task's steps, results and signals have %d "+
			"bytes; signals are accepted up to %d: send a reference, or let its handler begin again",
			run.SavedBytes()+signal.Bytes(), limit)
	case !s.admission.hasRoomForSignal(e):
		return s.admission.queueFull(limitMemory, "", s.opt.MaxMemory)
	}
	if quota, over := s.Quotas.NotesExceed(e.task.Owner, signal.Bytes()); over {
		return s.admission.ownerFull("bytes in tasks without an outcome of principal ", e.task.Owner, quota)
	}
	return nil
}

// Receive saves which signals a name takes, unless it is saved already. It returns what the handler gets, or false
// if there is no signal and nothing is saved. The error is as for Save.
func (v Saver) Receive(number uint32, r *task.Receive) (_ ledger.Selection, saved bool, _ error) {
	l := v.e.ledger()
	step := task.Step{Name: r.Name, Kind: task.Receipt, Number: number, Ended: v.s.Clock.At(v.now)}
	if r.CloseInbox {
		step.Kind = task.Closing
	} else if err := task.CheckSignalNames(r.Signals); err != nil {
		return ledger.Selection{}, false, err
	}
	old, err := l.Find(step.Name, step.Kind)
	if err != nil {
		return ledger.Selection{}, false, err
	}
	if old != nil {
		index, _ := l.Index(step.Name)
		return ledger.Select(index), true, nil
	}
	timedOut := l.SleepEnd(r.Timeout, step.Ended)
	switch signal, found := l.OldestUnread(r.Signals); {
	case r.CloseInbox:
	case found && (timedOut.IsZero() || !l.Sent(signal).After(timedOut)):
		step.Value = task.ReceiveValue(signal)
	case l.InboxClosed():
		return ledger.Selection{}, false, task.StepErrorf(reason.InboxClosed,
			"%q waits for a signal after the handler has closed its inbox: close it later", r.Name)
	case !timedOut.IsZero():
		step.Ended = timedOut
	case !r.OrNone:
		return ledger.Selection{}, false, nil
	}
	if err := v.Admit([]task.Step{step}); err != nil {
		return ledger.Selection{}, false, err
	}
	index := v.put(step)
	run := v.e.task.Run()
	run.Inbox.Unread -= int32(l.Taken(index))
	v.s.setPagedRun(v.e, run, true)
	return ledger.Select(index), true, nil
}

// AwaitsSignalUnwritten reports whether a task is suspended for signals, and the store may still lack their names.
func (s *State) AwaitsSignalUnwritten(ref Ref) bool {
	e := s.tasks.get(ref)
	if e == nil || !e.waitsFor.Has(task.WaitSignal) {
		return false
	}
	notes := e.queuedRunNotes()
	return notes != nil && !notes.Written(notes.Position())
}
