package steps

import (
	"context"

	"reparto/internal/wire/stopped"
)

// NoteStop is called when an operation gives the handler an error. If the attempt has ended, the handler may take that
// error for one bad item and go on. So neither its result counts, nor the values of the steps around the operation.
// Steps in other goroutines are still saved. r may be nil.
func (r *Run) NoteStop(ctx context.Context, err error) {
	if r == nil || err == nil || r.host.Attempt.Err() == nil || r.IsRehearsal() {
		return
	}
	outer, _ := ctx.Value(callKey{}).(*call)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spoilSteps(outer)
	if r.phase == live {
		r.interrupt(err)
	}
}

// interrupt records that the end of the assignment has ended an operation. The caller holds r.mu.
func (r *Run) interrupt(err error) {
	r.interrupted = err
	if r.interruptedIn.Name == "" {
		r.interruptedIn = stopped.Current(r.host.Attempt)
	}
}
