package admission

import (
	"reparto/gen/reason"
	"reparto/internal/api/auth"
)

// Answer is the right to answer manual tasks of at least one function. Caller.MayAnswer checks each task.
func Answer(p *auth.Principal) error {
	if p.MayAnswerAny() {
		return nil
	}
	return denied(reason.MayNotAnswer, p, "may not answer tasks of any function: give it answer: [FUNCTION]")
}

// Answers reports whether the caller may answer, and therefore read, the manual tasks of a function
// and an owner. An end user answers only its own.
func (c *Caller) Answers(function, owner string) bool {
	p := c.principal()
	return p == nil || p.MayAnswer(function) && (owner == c.Owner() || c.AnswersOthers())
}

// Sender returns the name that is recorded with the caller's answers and signals: that of the member of a
// group, or else Owner.
func (c *Caller) Sender() string {
	if member := c.Member(); member != "" {
		return member
	}
	return c.Owner()
}

// Member names a caller that has its principal by a group. It is empty for all others.
func (c *Caller) Member() string {
	if c != nil {
		if identity := c.identity.Load(); identity != nil {
			return identity.Member
		}
	}
	return ""
}

// AnswersOthers reports whether Answers is true for any task of another owner.
func (c *Caller) AnswersOthers() bool {
	p := c.principal()
	return p == nil || p.MayAnswerAny() && c.Owner() == p.Name
}

// MayAnswer returns a *Refusal unless Answers is true.
func (c *Caller) MayAnswer(function, owner string) error {
	if c.Answers(function, owner) {
		return nil
	}
	return denied(reason.MayNotAnswer, c.principal(), "may not answer tasks of function "+function+": give it answer: ["+function+"]")
}
