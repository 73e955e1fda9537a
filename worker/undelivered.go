package worker

import (
	"errors"
	"fmt"
)

// undelivered returns how many handlers have ended with an outcome that the balancer has not acknowledged. It leaves
// out the tasks that were cancelled or given back, which have not finished their work.
func (p *pool) undelivered() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.jobs.All() {
		if (*j).state >= finished && (*j).answer.GetFailure().GetReason() != reasonCancelled {
			n++
		}
	}
	return n
}

// reportUndelivered logs the results that are lost because the Run has ended with err, and returns the same in words,
// or "" if there are none. The log is needed since a program with several Runs may report only one error.
func (r *runner) reportUndelivered(err error) string {
	count := r.pool.undelivered()
	if count == 0 {
		return ""
	}
	why := fmt.Sprint(err)
	switch {
	case !errors.Is(err, errDrainTimeout) && !errors.Is(err, errUndeliverable):
	case r.connectErr != nil:
		why = "no connection to the balancer: " + r.connectErr.Error()
	default:
		why = "the balancer has not acknowledged them in time"
	}
	r.log.Error("the worker ends with undelivered results; their tasks may run again", "count", count, "why", why)
	return fmt.Sprintf("the results of %d finished tasks were not delivered, so these may run again: %s", count, why)
}
