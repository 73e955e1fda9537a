package client

import (
	"context"
	"iter"

	"reparto/client/internal/retry"
)

// waitsAtOnce is how many tasks WaitAll waits for at a time.
const waitsAtOnce = 256

// WaitAll waits for enqueued tasks and yields their outcomes in the order in which the
// tasks finish. Outcomes and errors are those of Wait, but Outcome.TaskID is always set,
// also with an error. The loop ends after the last of ids; you may leave it early. If ctx
// ends, every remaining task yields that error.
//
// WaitAll waits for at most 256 tasks at a time: outcomes of later ids come only after
// some of the earlier ones.
func (c *Client) WaitAll(ctx context.Context, ids []string) iter.Seq2[Outcome, error] {
	type answer struct {
		out Outcome
		err error
	}
	answers := retry.Each(ctx, ids, waitsAtOnce, func(ctx context.Context, id string) answer {
		out, err := c.Wait(ctx, id)
		out.TaskID = id
		return answer{out, err}
	})
	return func(yield func(Outcome, error) bool) {
		for a := range answers {
			if !yield(a.out, a.err) {
				return
			}
		}
	}
}
