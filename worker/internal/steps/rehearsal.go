package steps

import (
	"slices"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/standin"
)

// After a wait, nothing tells a handler that does not understand the copy of an error from one that a deploy has
// changed. So a handler that has acted on a failure gets the copy before it is suspended, in a pass of its own: a
// rehearsal. If it makes the same calls with the copy (trail.go), later passes trust that. If not, the task is
// suspended as it would have been.

// maxPostponedLen limits journal.Failure.Postponed. Without it, a failed rehearsal repeats the step at once.
const maxPostponedLen = 4 << 10

// postpone reports whether a rehearsal comes before these waits, and then keeps them and the calls for it.
func (r *Run) postpone(waits []*pb.Suspend) bool {
	if !r.advanced { // the journal may be full, so that a failure is new in each pass
		return false
	}
	first := slices.IndexFunc(r.failures.all, r.needsRehearsal)
	if first < 0 {
		return false
	}
	f := r.failures.all[first]
	r.keepForRehearsal(f, r.callsAfter(f), waits)
	return true
}

func (r *Run) keepForRehearsal(f *received, calls []journal.Call, waits []*pb.Suspend) {
	f.entry.Trail = calls
	encoded, err := proto.Marshal(&pb.TaskResult{Suspend: waits})
	if err == nil && len(encoded) <= maxPostponedLen {
		f.entry.Postponed = encoded
	}
	r.journal.Changed(f.call.id)
}

// needsRehearsal reports whether the handler has acted on a new failure, of which later passes get a mere copy.
func (r *Run) needsRehearsal(f *received) bool {
	if f.entry == nil || f.replay != nil || f.echo || f.resumed || r.journal.Failure(f.call.id) != f.entry {
		return false
	}
	if !f.entry.Acted || f.entry.Mode != journal.Replay || r.insideEnded(f.call) {
		return false
	}
	return !standin.Rebuild(f.entry.Error).Recognized()
}

// insideEnded reports whether a step around the call is saved or has failed, so that a replay does not make the call.
func (r *Run) insideEnded(c *call) bool {
	for parent := c.parent; parent != nil; parent = parent.parent {
		if _, saved := r.saved[parent.name]; saved {
			return true
		}
		if f := r.journal.Failure(parent.id); f != nil && f.Mode != journal.RunAgain {
			return true
		}
	}
	return false
}

// takePostponed moves the waits and the trail of a failure to this pass, the only one for which they hold.
func (r *Run) takePostponed(f *received) {
	if f.entry.Postponed == nil && f.entry.Trail == nil {
		return
	}
	r.trail.expect(f, f.entry.Trail)
	var kept pb.TaskResult
	if proto.Unmarshal(f.entry.Postponed, &kept) == nil {
		r.failures.postponed = kept.GetSuspend()
	}
	r.journal.DropRehearsal(f.call.id)
}

// setRehearsed notes that the copy of a failure has led to the same call as the original.
func (r *Run) setRehearsed(f *received) {
	if f.entry.Rehearsed {
		return
	}
	f.entry.Rehearsed = true
	if f.entry.Acted { // otherwise it is stored together with that
		r.journal.Changed(f.call.id)
	}
}

// misunderstood ends a pass in which the handler has not understood a copy.
func (r *Run) misunderstood() Ending {
	if len(r.failures.postponed) == 0 || r.advanced {
		return Ending{Again: true}
	}
	return Ending{Waits: r.failures.postponed}
}
