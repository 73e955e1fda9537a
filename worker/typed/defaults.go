package typed

import (
	"cmp"
	"time"

	"reparto/client"
)

// Defaults are options for those tasks of a function that do not set them; see client.DurableTask.
// A zero field leaves the choice to the balancer.
type Defaults struct {
	MaxAttempts    int
	AttemptTimeout time.Duration
	Priority       int
	// Backoff applies to enqueued tasks whose own is zero. Submitted tasks have the balancer's.
	Backoff client.Backoff
}

// With returns the function with these defaults. Its methods for clients apply them.
//
//	var Resize = typed.Define[Image, Thumb]("resize").With(typed.Defaults{MaxAttempts: 5})
func (f Function[In, Out]) With(d Defaults) Function[In, Out] {
	f.defaults = d
	return f
}

func (d Defaults) fill(attempts, priority *int, timeout *time.Duration) {
	*attempts, *priority, *timeout = cmp.Or(*attempts, d.MaxAttempts), cmp.Or(*priority, d.Priority), cmp.Or(*timeout, d.AttemptTimeout)
}
