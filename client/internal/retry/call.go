// Package retry repeats unary calls until a balancer answers them.
package retry

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/wire/loop"
)

// maxDiskDelay is how much longer than Policy.Connect a single call may take, because the
// balancer's disk may be slow.
const maxDiskDelay = 30 * time.Second

// A call that is refused with STORE_UNAVAILABLE is repeated for storePatience, with pauses of about
// storePause at most. The shipped proxies need 2 s to notice that a balancer's store fails.
const (
	storePatience = 3 * time.Second
	storePause    = 400 * time.Millisecond
)

// Policy limits how long a call is repeated.
type Policy struct {
	// Connect is how long to repeat a call while no balancer accepts it.
	Connect time.Duration
	// Restart replaces Connect, if it is longer, once the balancer has answered DRAINING.
	Restart time.Duration
	// Work is how much longer a try may take, for a call that makes the balancer work or wait for long.
	Work time.Duration
	// Life cancels all calls when it ends.
	Life context.Context
}

// TryLimit returns how long a single try may take.
func (p Policy) TryLimit() time.Duration { return maxDiskDelay + p.Connect + p.Work }

// NoAnswer returns the error of a try that has reached TryLimit.
func (p Policy) NoAnswer() error {
	return &NoBalancer{fmt.Errorf("it did not answer within %v", p.TryLimit())}
}

// NoBalancer is the error of a call that no balancer accepted in time; Last is the last
// attempt's error.
type NoBalancer struct{ Last error }

func (e *NoBalancer) Error() string { return "no balancer took the call: " + e.Last.Error() }
func (e *NoBalancer) Unwrap() error { return e.Last }

// Unary is a unary method of a gRPC client.
type Unary[Q, A any] func(context.Context, *Q, ...grpc.CallOption) (*A, error)

// Call makes a unary call, which must be safe to repeat. While no balancer accepts it,
// Call repeats it; after Policy.Connect it returns a *NoBalancer. It repeats
// STORE_UNAVAILABLE for a short time, since another balancer may reach the store. Any other error is
// the balancer's. If ctx or Policy.Life has ended, Call may return any error: check these
// contexts first.
func Call[Q, A any](ctx context.Context, p Policy, call Unary[Q, A], q *Q) (*A, error) {
	wait := backoff.ExponentialBackOff{InitialInterval: 20 * time.Millisecond, Multiplier: 2, RandomizationFactor: 0.5, MaxInterval: time.Second}
	limit, steady, patience := p.TryLimit(), time.Second, p.Connect
	var store storeRefusals
	for since := time.Now(); ; {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, limit)
		halt := context.AfterFunc(p.Life, cancel)
		var to peer.Peer
		// The balancer limits the size of an answer: a task with its payload and result
		// may be twice as large as a payload may be. This loop waits for a connection
		// instead of gRPC, so that Policy.Connect applies and the error contains the
		// reason.
		answer, err := call(limited, q, grpc.WaitForReady(false), grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.Peer(&to))
		halt()
		late := limited.Err() != nil
		cancel()
		if err == nil || p.Life.Err() != nil || ctx.Err() != nil {
			return answer, err
		}
		code, why := status.Code(err), reasonOf(err)
		if code == codes.DeadlineExceeded && why == "" {
			if end, ok := ctx.Deadline(); ok && end.Before(began.Add(limit)) { // the balancer noticed the deadline slightly earlier
				<-ctx.Done()
				return nil, err
			}
			late = true
		}
		if late {
			return nil, p.NoAnswer()
		}
		if why == string(reason.StoreUnavailable) && store.await(ctx, p, min(wait.NextBackOff(), storePause)) {
			continue
		}
		if code != codes.Unavailable || why != "" && why != string(reason.Draining) {
			return nil, err
		}
		if to.Addr != nil && time.Since(began) > steady {
			// There was a connection, so this break is a new one. A proxy that is slow to
			// report a missing balancer looks the same; doubling steady ends that case.
			since, steady = time.Now(), 2*steady
		}
		if why == string(reason.Draining) {
			patience = max(p.Connect, p.Restart)
		}
		if time.Since(since) >= patience {
			return nil, &NoBalancer{err}
		}
		if !p.sleep(ctx, max(wait.NextBackOff(), min(retryAfter(err), p.Connect))) {
			return nil, err
		}
	}
}

// storeRefusals limits the repeats of one call after STORE_UNAVAILABLE.
type storeRefusals struct{ until time.Time }

// await pauses before the next try, and reports whether there is one. There is none shortly before
// the deadline of ctx, so that the caller learns of the refusal.
func (s *storeRefusals) await(ctx context.Context, p Policy, pause time.Duration) bool {
	if s.until.IsZero() {
		s.until = time.Now().Add(min(storePatience, p.Connect))
	}
	end, limited := ctx.Deadline()
	return time.Now().Before(s.until) && (!limited || time.Until(end) > 2*pause) && p.sleep(ctx, pause)
}

// sleep waits for d. It returns false if ctx or p.Life ended first.
func (p Policy) sleep(ctx context.Context, d time.Duration) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.Life, cancel)()
	return loop.Sleep(ctx, d)
}

// reasonOf returns the balancer's reason; empty for errors of gRPC or of a proxy.
func reasonOf(err error) string {
	for _, d := range status.Convert(err).Details() {
		if i, ok := d.(*errdetails.ErrorInfo); ok && i.GetDomain() == "reparto" {
			return i.GetReason()
		}
	}
	return ""
}
