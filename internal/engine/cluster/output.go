package cluster

import (
	"context"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/mail"
	"reparto/internal/engine/output"
)

// followOutput sends the other balancers the tasks whose output has followers here; see output.Streams.Hurry.
var followOutput = mail.NewTopic[*linkpb.FollowOutput, *linkpb.OutputFollowed]("follow-output")

func (c *Cluster) hurryForPeer(_ context.Context, m *linkpb.FollowOutput) (*linkpb.OutputFollowed, error) {
	c.local.Outputs().Hurry(m.GetTaskIds())
	return &linkpb.OutputFollowed{}, nil
}

// runFollowedOutput sends followOutput for each new task, at most once in an output.Interval, and again before it
// ends at the others. It ignores their answers: without the message, output is only slower.
func (c *Cluster) runFollowedOutput(ctx context.Context) {
	for {
		ids, changed := c.local.Outputs().Followed()
		var renew <-chan time.Time
		if len(ids) > 0 {
			followOutput.AskOthers(ctx, c.mail, &linkpb.FollowOutput{TaskIds: ids})
			renew = time.After(output.HurryFor / 3)
			select {
			case <-time.After(output.Interval):
			case <-ctx.Done():
			}
		}
		select {
		case <-changed:
		case <-renew:
		case <-ctx.Done():
			return
		}
	}
}
