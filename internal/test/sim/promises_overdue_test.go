package sim

import (
	"slices"

	"reparto/worker"
)

var retryWaits = newCheck(noOverlap, "the retry of an exclusive function waits for a handler that has timed out")

// retryWhileRunning returns the option of a worker that has these handlers.
func (p *plan) retryWhileRunning(handlers worker.Handlers) map[string]bool {
	all := map[string]bool{}
	for name := range handlers {
		all[name] = !p.Exclusive
	}
	return all
}

// checkRetriesWait: if the workers declare their functions as exclusive, no handler of an enqueued task starts beside
// one that has timed out, unless faults have made the balancer give that one up, or the task has ended meanwhile.
func (f *findings) checkRetriesWait() {
	for _, s := range f.history.stories {
		if !f.plan.Exclusive || s.submitted || s.task.AttemptTimeout == 0 {
			continue
		}
		for _, a := range s.attempts {
			if a.cancelled < a.to {
				f.checkRetryWaits(s, a)
			}
		}
	}
}

func (f *findings) checkRetryWaits(s *story, a *attempt) {
	for _, later := range s.attempts {
		if later.from <= a.from || later.from >= a.to {
			continue
		}
		meanwhile := span{f.assigned(a), later.from}
		hasEnded := slices.ContainsFunc(f.history.versionsOf(s.id), func(v *version) bool {
			return !v.unfinished() && v.overlaps(meanwhile)
		})
		isForgotten := f.history.crossesSetback(meanwhile) // the store may have lost the assignment
		if f.judges(retryWaits, hasEnded || isForgotten || f.mayBeGivenUp(a) <= later.from) {
			f.report(noOverlap, []*story{s}, "attempt %d starts while the handler of attempt %d runs", later.number, a.number)
		}
		return
	}
	f.judges(retryWaits, false)
}
