package task

import (
	"fmt"
	"slices"

	"reparto/gen/reason"
)

// RetryLimits says what the retry of an end user may not do. The zero value allows everything.
type RetryLimits struct {
	// NoRepeats refuses a retry that repeats a step or a child which has succeeded, or may have.
	NoRepeats bool
	// NoUndone refuses a retry with RetryPlan.MaybeUndone.
	NoUndone bool
}

func (l RetryLimits) check(p *RetryPlan) error {
	var problem string
	repeated := slices.Concat(p.Repeated, p.DeletedChildren)
	switch {
	case l.NoRepeats && len(repeated) > 0:
		problem = "may not repeat work that has succeeded, and this retry would repeat " + FewNames(repeated)
	case l.NoRepeats && p.Interrupted:
		problem = "may not give a new idempotency key to a step that was interrupted, since it may have succeeded"
	case l.NoUndone && len(p.MaybeUndone) > 0:
		problem = fmt.Sprintf("may not take %q as done, since a clean-up may have undone that step", p.MaybeUndone[0])
	default:
		return nil
	}
	return StepErrorf(reason.MayNotAdminister, "an end user %s: ask an administrator", problem)
}
