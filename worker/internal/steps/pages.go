package steps

import (
	"context"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/loop"
)

// Saver sends a save, and blocks until it is answered, or the context or the assignment ends.
type Saver func(context.Context, *pb.Save) (*pb.Saved, error)

// Complete adds all further pages to an answer; see PAGES in worker.proto. If one is refused for good, the answer
// gets that error.
func (save Saver) Complete(ctx context.Context, answer *pb.Saved) error {
	for len(answer.GetNextPage()) > 0 {
		page, err := save(ctx, &pb.Save{Page: answer.GetNextPage()})
		if err != nil {
			return err
		}
		if ms := page.GetError().GetRetryAfterMs(); ms > 0 {
			if !loop.Sleep(ctx, time.Duration(ms)*time.Millisecond) {
				return context.Cause(ctx)
			}
			continue
		}
		answer.Steps = append(answer.Steps, page.GetSteps()...)
		answer.Inputs = append(answer.Inputs, page.GetInputs()...)
		answer.Signals = append(answer.Signals, page.GetSignals()...)
		answer.NextPage, answer.Error = page.GetNextPage(), page.GetError()
	}
	return nil
}
