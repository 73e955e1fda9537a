package admission

import (
	"reparto/gen/reason"
	"reparto/internal/api/auth"
)

// Schedule is the right to manage at least one schedule. Caller.MaySchedule checks its ID.
func Schedule(p *auth.Principal) error {
	if p.MayScheduleAny() {
		return nil
	}
	return denied(reason.MayNotSchedule, p, "may not use schedules: give it schedule: [PATTERN]")
}

// ReadSchedules is the right to read at least one schedule; see Caller.MayReadSchedule.
func ReadSchedules(p *auth.Principal) error {
	if p.Observes() {
		return nil
	}
	return Schedule(p)
}

// MaySchedule returns a *Refusal if the caller may not manage the schedule.
func (c *Caller) MaySchedule(id string) error {
	if p := c.principal(); p != nil && !p.MaySchedule(id) {
		return denied(reason.MayNotSchedule, p, "may not use the schedule "+id)
	}
	return nil
}

// MayReadSchedule returns a *Refusal if the caller may not read the schedule.
func (c *Caller) MayReadSchedule(id string) error {
	if c.SeesAll() {
		return nil
	}
	return c.MaySchedule(id)
}

// OnBehalfOf returns a Caller with the present rights of a principal, to check an action that
// it has asked for earlier. A principal that no longer exists has no rights. Without a name or
// a Directory, the Caller may do everything.
func (a *Admission) OnBehalfOf(principal string) *Caller {
	if a.directory == nil || principal == "" {
		return nil
	}
	p := a.directory.Principal(principal)
	if p == nil {
		p = &auth.Principal{Name: principal}
	}
	c := &Caller{a: a}
	c.identity.Store(&auth.Identity{Principal: p})
	return c
}
