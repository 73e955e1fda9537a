package steps

import "context"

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
		r.interrupted = err
	}
}
