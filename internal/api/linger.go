package api

import (
	"context"
	"fmt"
	"time"
)

// maxLinger limits how long a submitted task may go on without its client, in addition to
// the time for which outcomes are kept: a client that returns must find the outcome.
const maxLinger = time.Hour

// LongestLinger returns how long a submitted task may go on without its client. A call with an idempotency key does so,
// since its caller repeats it after a timeout.
func (s *Tasks) LongestLinger() time.Duration { return max(min(s.limits.KeepFor, maxLinger), 0) }

type idempotentKey struct{}

// Idempotent returns the context for a Submit whose ID is an idempotency key; see dispatch.Submission.Idempotent.
func Idempotent(ctx context.Context) context.Context {
	return context.WithValue(ctx, idempotentKey{}, true)
}

// CheckLinger checks how long a submitted task with this ID shall go on without its
// client. The error can be returned to the peer.
func (s *Tasks) CheckLinger(linger time.Duration, id string) error {
	most := s.LongestLinger()
	switch {
	case linger == 0:
		return nil
	case linger < 0 || linger > most:
		return Invalid("linger", fmt.Sprintf("is %v; give at most %v, or use RunTask", linger, most))
	case id == "":
		return Invalid("linger", "needs a task_id, with which the client can return to the task")
	}
	return nil
}
