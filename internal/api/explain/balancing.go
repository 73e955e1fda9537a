package explain

import (
	"fmt"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/text/timespan"
)

// explainBalancing returns a sentence for each of the settings balance and max-wait that an unfinished task's function
// has.
func explainBalancing(x *dispatch.Explanation) (says []string) {
	say := func(format string, args ...any) { says = append(says, fmt.Sprintf(format, args...)) }
	b, r := x.Balancing, x.Record
	switch {
	case b.Balance == task.LeastBusy:
		say("Its function has balance least-busy, which prefers the worker with the smallest share of slots in use.")
	case b.ByKey:
		say("Its function has balance by-key, which prefers one worker for the key %q, but never waits for it.", r.Key)
	case b.Balance == task.ByKey:
		say("Its function has balance by-key, but a retry or a task without a key goes to the least busy worker.")
	}
	switch {
	case b.WaitLeft > 0:
		say("Unless it starts within %s, it expires: its function has a max-wait of %s.",
			timespan.Rounded(b.WaitLeft), timespan.Exact(b.MaxWait))
	case b.MaxWait > 0 && r.State == task.Queued:
		say("Its function's max-wait of %s does not apply: that ends only calls that have had no attempt.",
			timespan.Exact(b.MaxWait))
	}
	return says
}
