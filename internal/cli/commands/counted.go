package commands

import (
	"context"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/failover"
)

// timeOfCount returns the time at which a dry run begins, by the clock that the times of tasks come from. It returns
// the zero time for a change, and for flags that have one.
func (c *caller) timeOfCount(ctx context.Context, f *filterFlags, o client.BulkOptions) (time.Time, error) {
	if !o.DryRun || !time.Time(f.countedAt).IsZero() {
		return time.Time{}, nil
	}
	info, err := pb.NewAdminServiceClient(failover.New(c.conn)).GetServerInfo(ctx, &pb.GetServerInfoRequest{})
	return info.GetTime().AsTime(), err
}

// noteCounted says how to change the tasks that a dry run has counted, and none that have come to match since.
func (c *caller) noteCounted(at time.Time) {
	c.notef("to change only these, repeat the command with --counted-at=%s in place of the dry run",
		at.UTC().Format(time.RFC3339Nano))
}
