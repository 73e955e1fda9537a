package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
)

// Resumes has the times at which functions were last resumed. A default time to live does not end during a pause, and
// begins again afterwards. A deadline moves only when it is due or its task starts, so a resume touches no backlog.
type Resumes struct {
	core *State
	at   map[string]time.Time // by function; it outlasts the function's entry, since its tasks may be adopted later
}

// Set notes that a function was resumed at this time, as it is stored.
func (r *Resumes) Set(now time.Time, function string, at time.Time) {
	at = r.core.Clock.FactTime(now, at)
	if now.Sub(at) < r.core.opt.MaxTTL {
		r.note(function, at)
	}
}

func (r *Resumes) note(function string, at time.Time) {
	if r.at == nil {
		r.at = map[string]time.Time{}
	}
	r.at[function] = clock.Later(r.at[function], at)
}

// outlast moves the deadline of a waiting task as far as its function's pause allows. It reports whether the deadline has
// moved, and into the future.
func (r *Resumes) outlast(now time.Time, e *entry) bool {
	if e.d == nil || e.current != nil || !e.task.Durable.DefaultTTL {
		return false
	}
	from := r.at[e.fn.name]
	if e.fn.paused {
		from = now
	}
	if from.IsZero() {
		return false
	}
	before := e.task.Deadline
	r.core.outlastWait(now, e, from)
	if !e.task.Deadline.After(before) {
		return false
	}
	r.core.Writes.touch(e)
	r.core.setTimer(e)
	return e.task.Deadline.After(now)
}
