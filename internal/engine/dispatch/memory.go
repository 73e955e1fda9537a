package dispatch

import (
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
)

// Account returns the budget of the balancer's memory. Its limit is Options.Balance.MaxMemory.
func (d *Dispatcher) Account() *account.Account { return &d.account }

// reconcile gives the state and the account each other's counts. The caller holds d.mu.
func (d *Dispatcher) reconcile() {
	a := &d.account
	bytes, reserved := a.Outside()
	problems := d.problems.Bytes()
	d.state.SetOutside(balance.Outside{Bytes: bytes + problems, Reserved: reserved, Awaited: d.waits.Awaited()})
	m := d.state.Memory()
	a.Set(account.Tasks, m.Tasks)
	a.Set(account.Keys, m.Keys+problems)
	a.Set(account.Attempts, m.Attempts)
	a.Set(account.Dependencies, m.Dependencies)
	a.Set(account.Outcomes, m.Outcomes)
}

// holdSave counts the memory of a save until its answer. A step whose save is refused would run again, so the
// account refuses one only if more is unanswered than the handlers of all running attempts may save. The caller
// holds d.mu.
func (s *session) holdSave(save *Save) (account.Holding, error) {
	d := s.d
	held, err := d.account.Take(account.Calls, s.core.Principal, save.memory())
	ofOneRun := 2*d.opt.MaxPayload + task.MaxSteps*saveBytes
	if err != nil && d.account.Usage()[account.Calls] < d.account.Limit()+d.state.Running()*ofOneRun {
		held.Overdraw(save.memory())
		return held, nil
	}
	return held, err
}

// admitSave counts the memory of a save. If there is none, it returns the refused save instead.
func (s *session) admitSave(save *Save) (Save, account.Holding) {
	held, err := s.holdSave(save)
	if err != nil {
		held.Overdraw(saveBytes)
		return save.Refused(err), held
	}
	return *save, held
}
