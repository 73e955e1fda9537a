package worker

import (
	"context"
	"time"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// ErrWaitTimeout is found by errors.Is in the error of a wait that has reached its timeout; see WithWaitTimeout. If
// the handler returns that error, the attempt fails with WAIT_TIMEOUT.
var ErrWaitTimeout = failure.ErrWaitTimeout

// WithWaitTimeout returns a context with which each wait fails with ErrWaitTimeout once d has passed since the task
// first began that wait. The waits are Child.Result, Call, WaitAll, WaitAny, Receive and ReceiveAny. Unlike a
// deadline, the timeout continues while the task is suspended, and the context itself does not end.
//
//	answer, err := question.Result(worker.WithWaitTimeout(ctx, 72*time.Hour))
//	if errors.Is(err, worker.ErrWaitTimeout) {
//
// A child continues after the timeout, and the handler may wait for it again. If the wait and its timeout are both
// over when the handler looks, the one that ended first wins. Once the handler has gone on after a timeout, later
// runs get it too, also after a retry. With a d of 0 or less, a wait that is not over times out at once.
func WithWaitTimeout(ctx context.Context, d time.Duration) context.Context {
	return steps.WithTimeout(ctx, d)
}
