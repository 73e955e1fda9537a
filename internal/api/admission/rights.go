package admission

import (
	"reparto/gen/reason"
	"reparto/internal/api/auth"
)

// Right checks a right: it returns a *Refusal if the principal does not have it.
type Right func(*auth.Principal) error

// Anybody is the right of every identified principal.
func Anybody(*auth.Principal) error { return nil }

// Submit is the right to submit tasks for at least one function. Caller.MaySubmit checks
// the function of each task.
func Submit(p *auth.Principal) error {
	if p.MaySubmitAny() {
		return nil
	}
	return denied(reason.MayNotSubmit, p, "may not submit tasks for any function")
}

// Read is the right to read tasks. Callers without the right to observe see only their own
// tasks and those that they may answer; see Caller.SeesAll.
func Read(p *auth.Principal) error {
	if p.Observes() || p.MayAnswerAny() {
		return nil
	}
	return Submit(p)
}

// Manage is the right to cancel and retry tasks. Callers without the right to administer may
// change only their own tasks; see Caller.MayChange.
func Manage(p *auth.Principal) error {
	if p.Administers() {
		return nil
	}
	return Submit(p)
}

// Work is the right to work for at least one function. Caller.MayWork checks the
// functions that a worker offers.
func Work(p *auth.Principal) error {
	if p.MayWorkAny() {
		return nil
	}
	return denied(reason.MayNotWork, p, "may not work for any function")
}

// Adapt is the right to report text peers. Text adapters need it; every principal that
// may submit or work has it, except end users.
func Adapt(p *auth.Principal) error {
	if (p.MaySubmitAny() || p.MayWorkAny()) && !p.HasEndUsers() {
		return nil
	}
	return denied(reason.MayNotReport, p, "may neither submit nor work, so it has no text peers to report")
}

// Monitor is the right to read metrics.
func Monitor(p *auth.Principal) error {
	if p.Monitors() {
		return nil
	}
	return denied(reason.MayNotMonitor, p, "may not read metrics: give it monitor: true")
}

// Observe is the right to see the state of the balancer.
func Observe(p *auth.Principal) error {
	if p.Observes() {
		return nil
	}
	return denied(reason.MayNotAdminister, p, "may not see the state of the balancer: give it observe: true")
}

// Administer is the right to everything that does not concern the caller's own tasks.
func Administer(p *auth.Principal) error {
	if p.Administers() {
		return nil
	}
	return denied(reason.MayNotAdminister, p, "may not administer the balancer")
}

func denied(why reason.Reason, p *auth.Principal, what string) error {
	return &Refusal{Kind: Denied, Reason: string(why), Message: "principal " + p.Name + " " + what, Principal: p.Name}
}
