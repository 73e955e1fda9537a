package dispatch

import (
	"time"

	"reparto/internal/core/balance"
)

// AwayWorker is a worker with a tag that takes no tasks of some functions now, but may do so later.
type AwayWorker = balance.AwayWorker

// AwayWorkers returns the workers with a tag that Offers leaves out, for other balancers.
func (d *Dispatcher) AwayWorkers() []AwayWorker {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Tags.Away()
}

// AwaitAwayWorkers makes tagged tasks wait for the AwayWorkers of another balancer. quiet is the longest time until
// that balancer's next report.
func (d *Dispatcher) AwaitAwayWorkers(workers []AwayWorker, quiet time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Tags.AwaitAway(d.now(), workers, quiet)
	d.settle()
}
