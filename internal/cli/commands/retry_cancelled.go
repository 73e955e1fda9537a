package commands

import (
	"context"

	"reparto/client"
	"reparto/gen/reason"
)

// cancelledByHand counts the tasks that a retry with this filter would queue although somebody has cancelled them.
func (c *caller) cancelledByHand(ctx context.Context, f client.Filter) int {
	const byHand = string(reason.TaskCancelled)
	if c.asJSON() || f.State != "" && f.State != client.Cancelled || f.Reason != "" && f.Reason != byHand {
		return 0
	}
	f.State, f.Reason = client.Cancelled, byHand
	r, _ := c.client.RetryTasks(ctx, f, client.BulkOptions{DryRun: true}) // the retry itself reports what is wrong
	return int(r.Matched)
}
