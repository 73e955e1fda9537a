package outbox

import (
	"bytes"
	"context"
	"time"

	"reparto/client"
	"reparto/gen/reason"
)

// lookUpTime is how long a round may look for the tasks of refused rows.
const lookUpTime = 2 * time.Second

// hasArrived reports whether the balancer has the task of a row that it refuses for good. A row is sent
// again if its relay has died, and a right or a limit may have changed since. Its refusal would then say
// that a task does not run which does, or has.
func (r *Relay) hasArrived(ctx context.Context, v *verdicts, row *row, why reason.Reason) bool {
	if why == reason.TaskIDConflict {
		return false
	}
	if v.lookUpUntil.IsZero() {
		v.lookUpUntil = time.Now().Add(lookUpTime)
	}
	ctx, cancel := context.WithDeadline(ctx, v.lookUpUntil)
	defer cancel()
	t, err := r.client.Get(ctx, row.ID, client.WithPayload())
	if err != nil || t.ContentWithheld || t.PayloadBlob != nil {
		return false
	}
	return t.Function == row.Function && t.Key == row.Key && bytes.Equal(t.Payload, row.Payload)
}
