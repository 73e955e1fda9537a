package api

import (
	"context"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/output"
)

// restarts reports whether the attempt after the given one begins anew, and not after saved steps.
func (o *outputStream) restarts(ctx context.Context, attempt int) (bool, error) {
	if o.firstSave == 0 && o.attempt <= attempt { // its items have come before the change of the task
		r, err := o.readTask(ctx)
		if err != nil {
			return false, err
		}
		o.attempt, o.firstSave = r.LastAttempt().Number, r.Run().FirstSave
	}
	return o.firstSave == 0 || 0 < attempt && attempt < o.firstSave, nil
}

// responseOf returns the response for the next batch, which says what the client must discard.
func (o *outputStream) responseOf(b output.Batch) *pb.ReadOutputResponse {
	if b.Restarted {
		o.history, o.resumed = output.History{}, false
	}
	step, all := o.history.Add(b)
	return &pb.ReadOutputResponse{
		Items: itemsToWire(b.Items), Skipped: b.Skipped, Restarted: b.Restarted || all, RestartedStep: step,
	}
}

// readHistory finds the steps of the data before end, of which the client got some in an earlier call. A call
// does that at most once, and only if a step begins in it.
func (o *outputStream) readHistory(ctx context.Context, end output.Position) error {
	if err := o.awaitMemory(ctx, o.pageMemory()); err != nil {
		return err
	}
	first := end.Attempt
	if o.firstSave > 0 && o.firstSave < int(first) {
		first = int32(o.firstSave)
	}
	data := output.Kinds(0).With(output.Data)
	earlier := o.s.backend.OpenOutput(o.id, output.Request{After: output.Position{Attempt: first}, Kinds: data})
	defer earlier.Close()
	history, err := output.ReadHistory(ctx, earlier, end)
	if err != nil {
		return o.readFailed(ctx, err)
	}
	o.history, o.resumed = history, false
	return nil
}
