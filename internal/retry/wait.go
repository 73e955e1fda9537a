package retry

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
)

const (
	// poll is how long one call asks the balancer to wait; maxLateAnswer is how much later
	// than that the answer may arrive.
	poll          = 30 * time.Second
	maxLateAnswer = 15 * time.Second
	// The pauses between calls that end early double, from firstPause to longestPause,
	// and vary by half. A call that took longer than longestPause resets them.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
	// maxEarlyAnswer is the most by which an answer precedes its caller's deadline: see
	// beforeDeadline in internal/rpc.
	maxEarlyAnswer = 500 * time.Millisecond
)

// Options are the options of one Wait.
type Options struct {
	TaskID string
	View   pb.TaskView
	// Limit is how long to wait. 0: until ctx ends.
	Limit time.Duration
	// Trouble is called, in the waiting goroutine, with each error that does not end the
	// wait. nil: not called.
	Trouble func(error)
}

// Wait blocks until the task has its outcome. It repeats the call as often as needed:
// after a restart of the balancer, or if a balancer or proxy answers too early. After
// Options.Limit it returns the last answer, or the last error if there was none; when ctx
// ends, it returns ctx's error. While the balancer is unreachable, is stopping or can't
// read its store, Wait tries again; any other error ends it, for example that the task
// does not exist. A call also ends when its token expires, and the next one may have a new
// token: so only the second TOKEN_EXPIRED in a row ends the wait.
func Wait(ctx context.Context, call Unary[pb.WaitTaskRequest, pb.WaitTaskResponse], o Options) (*pb.WaitTaskResponse, error) {
	pauses := backoff.ExponentialBackOff{
		InitialInterval: firstPause, Multiplier: 2, RandomizationFactor: 0.5, MaxInterval: longestPause,
	}
	pauses.Reset()
	began := time.Now()
	expired := false // the previous call ended with TOKEN_EXPIRED
	for {
		asked := poll
		if o.Limit > 0 {
			asked = max(min(asked, time.Until(began.Add(o.Limit))), time.Millisecond)
		}
		sent := time.Now()
		resp, err := once(ctx, call, o, asked)
		expired = !expired && reason(err) == pb.Reason_TOKEN_EXPIRED.String()
		switch {
		case resp.GetDone():
			return resp, nil
		case ended(ctx):
			return nil, ctx.Err()
		case err != nil && !temporary(err) && !expired, o.Limit > 0 && time.Since(began) >= o.Limit:
			return resp, err
		case err != nil && o.Trouble != nil:
			o.Trouble(err)
		}
		took := time.Since(sent)
		if took > longestPause {
			pauses.Reset()
		}
		pause := max(pauses.NextBackOff(), min(retryAfter(err), longestPause))
		if err == nil && took >= asked {
			pause = 0
		}
		if o.Limit > 0 {
			pause = min(pause, time.Until(began.Add(o.Limit)))
		}
		if end, ok := ctx.Deadline(); ok && time.Until(end) < maxEarlyAnswer {
			<-ctx.Done()
		}
		if !sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

// ended reports whether ctx has ended. A call may fail at the deadline just before the timer
// of ctx fires; then ended waits for that.
func ended(ctx context.Context) bool {
	if end, ok := ctx.Deadline(); ok && time.Until(end) <= 0 {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}

// once makes one call, with a timeout of its own, because a proxy may hold the call
// forever.
func once(ctx context.Context, call Unary[pb.WaitTaskRequest, pb.WaitTaskResponse], o Options, asked time.Duration) (*pb.WaitTaskResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, asked+maxLateAnswer)
	defer cancel()
	req := &pb.WaitTaskRequest{TaskId: o.TaskID, Timeout: durationpb.New(asked), View: o.View}
	// Fail at once if there is no connection: Wait itself pauses and reports the error.
	return call(ctx, req, grpc.WaitForReady(false), grpc.MaxCallRecvMsgSize(math.MaxInt32))
}

// temporary reports whether an error is temporary: a problem of the connection, or a
// state of the balancer that will change.
func temporary(err error) bool {
	s := status.Convert(err)
	if reason(err) != "" {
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

// sleep waits for d. It returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
