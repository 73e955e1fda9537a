package admission

import (
	"reparto/internal/api/auth"
	"reparto/internal/core/task"
)

// Limits of each end user, if the directory sets none. Every account at the issuer is an end
// user, and sign-up there may be public.
const (
	DefaultUserTasks = 100
	DefaultUserBytes = 64 << 20
)

// Owner returns the name under which the caller owns its tasks: that of its principal, or
// of an end user. It is "" if callers are not identified.
func (c *Caller) Owner() string {
	if c == nil {
		return ""
	}
	if identity := c.identity.Load(); identity != nil {
		return identity.Owner()
	}
	return ""
}

// userLimits returns the limits of each end user of a principal.
func userLimits(p *auth.Principal) Limits {
	return limitsOf(&auth.Principal{Limits: p.PerSubject}, Limits{TasksInFlight: DefaultUserTasks, QueuedBytes: DefaultUserBytes})
}

// ofUser returns the limits of the end user that makes a call, without those that the
// backend enforces. They are 0 if it is no end user.
func (c *Caller) ofUser() Limits {
	identity := c.identity.Load()
	if identity == nil || identity.User == "" {
		return Limits{}
	}
	l := userLimits(identity.Principal)
	l.TasksInFlight, l.QueuedBytes = 0, 0
	return l
}

// SeesSteps reports whether the caller may see the values that handlers have saved. These are a worker's
// own, so owning the task is not enough.
func (c *Caller) SeesSteps() bool {
	p := c.principal()
	return p == nil || p.SeesPayloads()
}

// SeesLogs reports whether the caller may see the log lines and stacks of a task of this owner.
// They are for an app's developers, so its end users may not.
func (c *Caller) SeesLogs(owner string) bool { return c.SeesContent(owner) && !c.IsEndUser() }

// IsEndUser reports whether the caller is an end user of an app. End users see what they have sent and the outcome,
// but no inner value of a run, such as the error of a step or the state with which the run begins again.
func (c *Caller) IsEndUser() bool {
	if c == nil {
		return false
	}
	identity := c.identity.Load()
	return identity != nil && identity.User != ""
}

// RetryLimits returns what the caller's retries may not do.
func (c *Caller) RetryLimits() task.RetryLimits {
	if !c.IsEndUser() {
		return task.RetryLimits{}
	}
	return task.RetryLimits{NoRepeats: !c.principal().RepeatsSuccesses(), NoUndone: true}
}

// ChangesChildren reports whether the caller may change the children and clean-ups that it owns like any other task.
func (c *Caller) ChangesChildren() bool { return !c.IsEndUser() || c.principal().ChangesChildren() }
