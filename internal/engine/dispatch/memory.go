package dispatch

import (
	"reparto/internal/core/balance"
	"reparto/internal/engine/account"
)

// Account returns the budget of the balancer's memory. Its limit is Options.Balance.MaxMemory.
func (d *Dispatcher) Account() *account.Account { return &d.account }

// reconcile gives the state and the account each other's counts. The caller holds d.mu.
func (d *Dispatcher) reconcile() {
	a := &d.account
	bytes, reserved := a.Outside()
	d.state.SetOutside(balance.Outside{Bytes: bytes, Reserved: reserved, Awaited: d.waits.Awaited()})
	m := d.state.Memory()
	a.Set(account.Tasks, m.Tasks)
	a.Set(account.Keys, m.Keys)
	a.Set(account.Attempts, m.Attempts)
	a.Set(account.Dependencies, m.Dependencies)
	a.Set(account.Outcomes, m.Outcomes)
}
