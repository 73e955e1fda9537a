package conformance

import (
	"slices"

	pb "reparto/gen/reparto/v1"
)

// tick returns the end_us of a wait that ends now.
func (r *run) tick() int64 {
	const start = 1_800_000_000_000_000
	r.clock++
	return start + r.clock
}

// end returns the end_us of a wait, or 0 if it is not over.
func (r *run) end(wait *pb.Suspend) int64 {
	if !r.over(wait) {
		return 0
	}
	if i := r.unread(wait.GetSignal(), wait.GetSignals()); i >= 0 {
		return r.arrived[r.inbox[i]]
	}
	for _, s := range r.saved.GetSteps() {
		if s.GetName() == wait.GetSleepName() {
			return s.GetEndUs()
		}
	}
	var ends []int64
	for _, in := range r.outcomes(wait) {
		ends = append(ends, in.GetEndUs())
	}
	if wait.GetAny() {
		return slices.Min(ends)
	}
	return slices.Max(ends)
}

// deliver completes the answer to a wait that is over. Later assignments have the failures that it returns.
func (r *run) deliver(wait *pb.Suspend, answer *pb.Saved) {
	answer.Inputs = r.outcomes(wait)
	answer.EndUs = []int64{r.end(wait)}
	for i, in := range r.saved.GetInputs() {
		if failed := r.hidden[in.GetName()]; failed != nil && slices.Contains(wait.GetChildren(), in.GetName()) {
			r.saved.Inputs[i] = failed
			delete(r.hidden, in.GetName())
		}
	}
}

// decline gives a child a failure.
func (r *run) decline(child string) {
	r.hidden[child] = &pb.Input{
		Name: child, TaskId: "id-" + child, State: pb.TaskState_TASK_STATE_FAILED,
		Failure: &pb.Failure{Reason: "DECLINED"}, EndUs: r.tick(), Unseen: true,
	}
}
