package explain

import (
	"fmt"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// explainBalancing returns a sentence for each of the settings balance and max-wait that an unfinished task's function
// has.
func explainBalancing(x *dispatch.Explanation) (says []string) {
	b, r := x.Balancing, x.Record
	switch {
	case b.Balance == task.LeastBusy:
		says = append(says, "Its function has balance least-busy, which prefers the worker with the smallest share of its slots in use.")
	case b.ByKey:
		says = append(says, fmt.Sprintf("Its function has balance by-key, which prefers one worker for the key %q, but never waits for it.", r.Key))
	case b.Balance == task.ByKey:
		says = append(says, "Its function has balance by-key, but a retry or a task without a key goes to the least busy worker.")
	}
	switch {
	case b.WaitLeft > 0:
		says = append(says, fmt.Sprintf("Unless it starts within %s, it expires: its function has a max-wait of %v.", about(b.WaitLeft), b.MaxWait))
	case b.MaxWait > 0 && r.State == task.Queued:
		says = append(says, fmt.Sprintf("Its function's max-wait of %v does not apply: that ends only calls that have had no attempt.", b.MaxWait))
	}
	return says
}
