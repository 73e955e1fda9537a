package dispatch

import (
	"fmt"

	"reparto/internal/core/task"
	"reparto/internal/wire/forward"
)

// misdirected has the HTTP requests that were assigned to a worker of an ordinary function with the same name. The
// border accepts no request while such a worker is registered, but one may register while requests wait. They fail
// unsent, since a GET must never start an ordinary function. The Dispatcher's mutex guards it.
type misdirected []misdirectedRequest

type misdirectedRequest struct {
	ses    *session
	result Result
}

// intercept keeps an assignment that its session must not get, and reports that.
func (m *misdirected) intercept(ses *session, a *Assignment) bool {
	streams := a.TakesOutput && a.EnqueuedMicros == 0
	if !streams || ses.core.Forwards || !forward.IsRequest(a.Function, a.Metadata) {
		return false
	}
	failure := &task.Failure{
		Reason:  task.CancelNoWorker,
		Message: fmt.Sprintf("a worker offers %s as an ordinary function: give that or the HTTP server another name", a.Function),
	}
	*m = append(*m, misdirectedRequest{ses, Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Failure: failure}})
	return true
}

// fail ends the intercepted attempts. The caller must settle.
func (m *misdirected) fail(d *Dispatcher) {
	all, now := *m, d.now()
	*m = nil
	for _, r := range all {
		if !d.sessions.has(r.ses) {
			continue
		}
		if d.trails != nil {
			d.trails.attemptEnded(r.ses, r.result.Token, AttemptEnd{Kind: Answered, Failure: r.result.Failure})
		}
		d.state.Result(now, r.ses.core, &r.result)
	}
}
