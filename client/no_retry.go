package client

import (
	"strings"

	pb "reparto/gen/reparto/v1"
)

// NoRetry is why no attempt followed the last one of a task that failed or expired.
type NoRetry string

// The values of NoRetry. It is empty for other tasks.
const (
	NoRetryNotRequested NoRetry = "NOT_REQUESTED" // the handler did not ask for a retry
	NoRetryAttemptsUsed NoRetry = "ATTEMPTS_USED" // MaxAttempts attempts have failed
	NoRetryTimeToLive   NoRetry = "TIME_TO_LIVE"  // it ended before the next attempt, or would have
	NoRetryWorkersLost  NoRetry = "WORKERS_LOST"  // too many workers were lost while they ran the task
)

func noRetryOf(why pb.NoRetry) NoRetry {
	if why == pb.NoRetry_NO_RETRY_UNSPECIFIED {
		return ""
	}
	return NoRetry(strings.TrimPrefix(why.String(), "NO_RETRY_"))
}
