package dispatch

import (
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
)

// SaveWaiter is the Waiter of foreign tasks with ForeignSubmission.TakesSaves. Its methods are called before
// the outcome of the task that was submitted with number, and must neither block nor call the Dispatcher.
type SaveWaiter interface {
	// Save receives a save, which may be a repeat. The receiver must call one of its Answer, Refuse and
	// Drop.
	Save(number uint64, s *ForeignSave)
	// EndAttempt receives what accompanies the task's result: its waits, and the change of its run journal.
	EndAttempt(number uint64, waits []task.Suspend, journal task.JournalChange)
}

// ForeignSave is a Save that the owner of its task must answer. Its memory counts until then.
type ForeignSave struct {
	Save
	worker *sendQueue
	held   account.Holding
}

// Answer passes the owner's answer on to the worker. If the save has a Refusal, the owner has only stored its
// number, and the worker gets that refusal.
func (s *ForeignSave) Answer(encoded []byte) {
	if s.Refusal != nil {
		s.Refuse(s.Refusal)
		return
	}
	s.Drop()
	s.worker.putSaved(Saved{Token: s.Token, Number: s.Number, Encoded: encoded})
}

// Refuse answers in place of the owner; see Saved.Err.
func (s *ForeignSave) Refuse(err error) {
	s.Drop()
	s.worker.putSaved(Saved{Token: s.Token, Number: s.Number, Err: err})
}

// Drop ends a save that the worker has repeated.
func (s *ForeignSave) Drop() { s.held.Release() }

// saveWaiter returns nil unless the saves of an assignment go to another balancer. The caller holds d.mu.
func (s *session) saveWaiter(token uint64) (_ SaveWaiter, number uint64) {
	to := s.d.state.ForeignSaves(s.core, token)
	w, _ := to.Receiver.(SaveWaiter)
	return w, to.Number
}

func (s *session) sendSaveToOwner(w SaveWaiter, number uint64, save *Save) {
	admitted, held := s.admitSave(save)
	w.Save(number, &ForeignSave{admitted, &s.sendQueue, held})
}
