package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	"reparto/worker/internal/failure"
)

func TestRetryPolicy_Error_IsRetriedIfItMatches(t *testing.T) {
	const never = -1
	other := errors.New("other")
	onEOF := RetryPolicy{On: []error{io.EOF}, Backoff: time.Second, MaxBackoff: 5 * time.Second}
	for name, c := range map[string]struct {
		policy  RetryPolicy
		attempt int
		err     error
		wantMs  int64
	}{
		"wrapped":         {onEOF, 1, fmt.Errorf("read: %w", io.EOF), 1000},
		"third attempt":   {onEOF, 3, io.EOF, 4000},
		"at most":         {onEOF, 4, io.EOF, 5000},
		"no overflow":     {RetryPolicy{Backoff: time.Second}, math.MaxInt32, other, 3_600_000},
		"other error":     {onEOF, 1, other, never},
		"with a reason":   {onEOF, 1, Fail("X", io.EOF), 1000},
		"fatal":           {onEOF, 1, Fatal(io.EOF), never},
		"own retry":       {onEOF, 1, Retry(io.EOF, time.Minute), 60_000},
		"predicate":       {RetryPolicy{If: func(err error) bool { return errors.Is(err, other) }}, 99, other, 0},
		"predicate, Fail": {RetryPolicy{If: func(error) bool { return true }}, 1, Fail("X", other), 0},
		"false predicate": {RetryPolicy{If: func(error) bool { return false }}, 1, other, never},
		"all":             {RetryPolicy{}, 1, other, 0},
		"all but reasons": {RetryPolicy{}, 1, Fail("X", other), never},
	} {
		_, err := c.policy.Wrap(func(context.Context, Task) ([]byte, error) { return nil, c.err })(t.Context(), Task{Attempt: c.attempt})
		e := failure.Combine(err)
		if f := e.Failure(); f.GetRetry() != (c.wantMs != never) || f.GetRetryAfterMs() != max(c.wantMs, 0) || f.GetMessage() != c.err.Error() {
			t.Errorf("%s: got %v", name, f)
		}
	}
	if result, err := (RetryPolicy{}).Wrap(echo)(t.Context(), Task{Payload: []byte("x")}); string(result) != "x" || err != nil {
		t.Errorf("a success became %q, %v", result, err)
	}
}

func TestRetryPolicy_Jitter_ShortensTheWait(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 100 {
		wait := failure.Combine(RetryPolicy{Backoff: time.Second, Jitter: 0.25}.Apply(Task{Attempt: 1}, io.EOF)).After
		if seen[wait] = true; wait < 750*time.Millisecond || wait > time.Second {
			t.Fatalf("it waits %v", wait)
		}
	}
	if len(seen) < 2 {
		t.Errorf("it always waits %v", seen)
	}
}
