package dispatch

// delivery collects outcomes and assignments while effects are carried out, until flush
// delivers them. Dispatcher.mu guards it.
type delivery struct {
	foreign foreignInputs
	// seeds has those of the foreign tasks in one call of SubmitForeign, which assigns them.
	seeds    foreignSeeds
	waiter   Waiter
	finished []Finished // the outcomes of waiter
	toSignal []*session // the sessions with new assignments

	misdirected misdirected
}

// maxReusedOutcomes limits the memory that is reused for lists of outcomes, in entries.
const maxReusedOutcomes = 4096

// addOutcome collects an outcome. It first delivers those of another waiter.
func (v *delivery) addOutcome(w Waiter, f Finished) {
	if w != v.waiter {
		v.deliverOutcomes()
		v.waiter = w
	}
	v.finished = append(v.finished, f)
}

// addAssignment collects an assignment for a session.
func (v *delivery) addAssignment(ses *session, a Assignment) {
	ses.stage(a)
	if !ses.inToSignal {
		ses.inToSignal = true
		v.toSignal = append(v.toSignal, ses)
	}
}

// flush delivers the collected outcomes and assignments, each waiter's and each
// session's together. So each of their locks is taken once, and a writer is not woken
// before its whole batch is ready.
func (v *delivery) flush() {
	v.deliverOutcomes()
	for _, s := range v.toSignal {
		s.inToSignal = false
		s.putAssignments()
		s.signal()
	}
	clear(v.toSignal)
	v.toSignal = v.toSignal[:0]
}

// deliverOutcomes passes the collected outcomes to their waiter.
func (v *delivery) deliverOutcomes() {
	waiter, finished := v.waiter, v.finished
	v.waiter, v.finished = nil, nil // before the call: if Done panics, it must not be called again
	if len(finished) > 0 {
		waiter.Done(finished)
	}
	if cap(finished) <= maxReusedOutcomes { // do not keep the memory of one long list
		clear(finished)
		v.finished = finished[:0]
	}
}
