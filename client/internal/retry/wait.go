package retry

import (
	"context"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The pauses between calls that end early double, from firstPause to longestPause, and vary by
// half. A call that took longer than longestPause resets them.
const (
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
)

func newPauses() backoff.ExponentialBackOff {
	return backoff.ExponentialBackOff{InitialInterval: firstPause, Multiplier: 2, RandomizationFactor: 0.5, MaxInterval: longestPause}
}

// pauseAfter returns the next pause, or a longer one if the error asks for it.
func pauseAfter(pauses *backoff.ExponentialBackOff, err error) time.Duration {
	return max(pauses.NextBackOff(), min(retryAfter(err), longestPause))
}

// ended reports whether ctx has ended. A call may fail at the deadline just before the timer
// of ctx fires; then ended waits for that.
func ended(ctx context.Context) bool {
	if end, ok := ctx.Deadline(); ok && time.Until(end) <= 0 {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}

// temporary reports whether an error is temporary: a problem of the connection, or a
// state of the balancer that will change.
func temporary(err error) bool {
	s := status.Convert(err)
	if reasonOf(err) != "" {
		return s.Code() == codes.Unavailable
	}
	switch s.Code() {
	case codes.Unavailable, codes.Canceled, codes.DeadlineExceeded: // here the caller's own context has not ended
		return true
	case codes.Internal: // a proxy cut the call
		return strings.Contains(s.Message(), "RST_STREAM") || strings.Contains(s.Message(), "without sending trailers")
	}
	return false
}

// retryAfter returns how long the balancer asks to wait; 0 if it does not.
func retryAfter(err error) time.Duration {
	for _, d := range status.Convert(err).Details() {
		if r, ok := d.(*errdetails.RetryInfo); ok {
			return r.GetRetryDelay().AsDuration()
		}
	}
	return 0
}
