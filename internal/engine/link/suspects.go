package link

import (
	"slices"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
)

// confirmationLead is the pause between confirming a suspect and starting it. If the message needs longer to leave the
// process, one crash goes uncounted.
const confirmationLead = 200 * time.Millisecond

// confirmSuspect tells an owner that its suspect is about to start, and pauses, since the handler may end this
// process at once. The owner counts the death of this balancer only against a suspect that was confirmed. The
// caller does not hold l.mu.
func (l *Link) confirmSuspect(from string, m *linkpb.Assign) {
	i := slices.IndexFunc(m.Tasks, func(t *linkpb.Task) bool { return t.TrialUs > 0 })
	if i < 0 || l.backend.OnTrial() { // the backend then refuses the task
		return
	}
	l.mu.Lock()
	if o := l.owners[from]; o != nil && !l.stopped {
		o.answer(&linkpb.Progress{Token: m.Tasks[i].Token, Offer: m.Offer, WorkerId: l.opt.Name})
	}
	l.mu.Unlock()
	time.Sleep(confirmationLead)
}
