package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"reparto/client/internal/retry"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/failover"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/stopped"
)

// streamCall makes the gRPC calls of one Stream. Each Stream has a call of its own: on a shared one, a slow reader
// would stall all.
type streamCall struct {
	client   *Client
	task     *Task
	take     func(piece []byte) bool // false: the loop was left
	deadline time.Time               // of Task.Timeout; zero if there is none

	// waitingSince is when the wait for a balancer began. It moves on by the time that a balancer has had the task.
	waitingSince time.Time
	patience     time.Duration // how long that wait may take
	pieces       int           // how many have been passed to take
}

// notSent is the error of a try whose task has reached no balancer.
type notSent struct{ error }

func (e notSent) GRPCStatus() *status.Status { return status.Convert(e.error) }

// errNoResponse is the error of a try that was given up because nothing arrived.
var errNoResponse = status.Error(codes.Unavailable, "the balancer has stopped answering")

func newStreamCall(c *Client, t *Task, take func([]byte) bool) *streamCall {
	k := &streamCall{client: c, task: t, take: take, waitingSince: time.Now(), patience: c.opt.connectTimeout}
	if t.Timeout > 0 {
		k.deadline = k.waitingSince.Add(t.Timeout)
	}
	return k
}

// run submits the task until it has an outcome, or must not be submitted again.
func (k *streamCall) run(caller context.Context) (Outcome, error) {
	c := k.client
	if c.isClosed() {
		return Outcome{}, c.errClosed("")
	}
	ctx, cancel := context.WithCancel(caller)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	pauses := backoff.ExponentialBackOff{
		InitialInterval: 20 * time.Millisecond, Multiplier: 2, RandomizationFactor: 0.5, MaxInterval: time.Second,
	}
	for {
		outcome, err := k.try(ctx)
		if err == nil {
			return submittedOutcome(outcome)
		}
		if errors.Is(err, errStreamLeft) {
			return Outcome{}, err
		}
		if stopped.HasEnded(ctx) {
			return Outcome{}, c.callError(caller, "", err)
		}
		if status.Code(err) == codes.Unavailable {
			c.answeredAt.Store(nil)
		}
		if final := k.finalError(err); final != nil {
			return Outcome{}, final
		}
		late := k.pause(ctx, pauses.NextBackOff(), err)
		if stopped.HasEnded(ctx) {
			return Outcome{}, c.callError(caller, "", err)
		}
		if late != nil {
			return Outcome{}, late
		}
	}
}

func submittedOutcome(o *pb.SubmitResponse) (Outcome, error) {
	if f := o.GetFailure(); f != nil {
		return Outcome{}, failureOf(o.GetTaskId(), f, int(o.GetAttempt()), o.GetWorkerId())
	}
	return Outcome{TaskID: o.GetTaskId(), Result: o.GetResult(), Attempt: int(o.GetAttempt()), WorkerID: o.GetWorkerId()}, nil
}

// try makes one call.
func (k *streamCall) try(ctx context.Context) (*pb.SubmitResponse, error) {
	if err := k.findBalancer(ctx); err != nil {
		return nil, notSent{err}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// The timer runs only while this goroutine waits for gRPC: the loop may take as long as it likes.
	silence := time.AfterFunc(time.Until(k.giveUpAt()), func() { cancel(errNoResponse) })
	defer silence.Stop()
	req := (*convert.Task)(k.task).Submit()
	if !k.deadline.IsZero() {
		req.Timeout = convert.Duration(max(time.Until(k.deadline), time.Millisecond))
	}
	stream, err := k.client.tasks.StreamCall(ctx, req, grpc.WaitForReady(false), grpc.MaxCallRecvMsgSize(maxReceived))
	if err != nil {
		if errors.Is(context.Cause(ctx), errNoResponse) {
			err = errNoResponse
		}
		if status.Code(err) == codes.Unavailable {
			err = notSent{err}
		}
		return nil, err
	}
	sent := time.Now()
	defer func() { k.waitingSince = k.waitingSince.Add(time.Since(sent)) }()
	outcome, err := k.receive(ctx, stream, silence)
	wasSilent := errors.Is(context.Cause(ctx), errNoResponse)
	if status.Code(err) == codes.Canceled && wasSilent && !errors.Is(err, errStreamLeft) {
		err = errNoResponse
	}
	return outcome, err
}

// findBalancer returns nil once a balancer has just answered. If the task itself met a proxy without a balancer, or a
// balancer that hangs, the task would have an unknown fate.
func (k *streamCall) findBalancer(ctx context.Context) error {
	c := k.client
	if last := c.answeredAt.Load(); last != nil && time.Since(*last) < failover.Trust {
		return nil
	}
	// Not a deadline: a proxy that is passed one ends the call itself, which looks like an answer.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(time.Until(k.giveUpAt()), cancel).Stop()
	_, err := healthpb.NewHealthClient(c.failover).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.WaitForReady(false))
	switch {
	case status.Code(err) == codes.Unavailable:
		return err
	case ctx.Err() != nil:
		return status.Error(codes.Unavailable, "it has not answered")
	}
	c.answeredAt.Store(new(time.Now())) // also after a refusal: the call itself then reports what is wrong
	return nil
}

// receive passes pieces on until the outcome comes. It asks for a response only when the last one has been taken.
func (k *streamCall) receive(ctx context.Context, stream pb.TaskService_StreamCallClient, silence *time.Timer) (*pb.SubmitResponse, error) {
	upload := time.Duration(float64(k.task.size()) / slowestLink * float64(time.Second))
	for limit := retry.MaxSilence + upload; ; limit = retry.MaxSilence {
		if !k.deadline.IsZero() {
			limit = min(limit, max(time.Until(k.deadline), 0)+grace)
		}
		silence.Reset(limit)
		m, err := stream.Recv()
		silence.Stop()
		if errors.Is(err, io.EOF) {
			return nil, status.Error(codes.Unavailable, "the stream ended without an outcome")
		}
		if err != nil {
			return nil, err
		}
		for _, piece := range m.GetPieces() {
			if ctx.Err() != nil {
				return nil, status.FromContextError(ctx.Err()).Err()
			}
			k.pieces++
			if !k.take(piece.GetData()) {
				return nil, errStreamLeft
			}
		}
		if m.GetOutcome() != nil {
			silence.Reset(grace)
			_, _ = stream.Recv() // the end of the stream, so that proxies log no cancelled call
			return m.GetOutcome(), nil
		}
	}
}

// finalError returns the caller's error after a try has failed, or nil if the task may be submitted again.
func (k *streamCall) finalError(err error) error {
	if _, unsent := errors.AsType[notSent](err); unsent {
		return nil
	}
	if failedCheck(err) {
		return fromStatus(err)
	}
	c := k.client
	e := fromStatus(explainUnknownMethod(c.target, pb.TaskService_StreamCall_FullMethodName, err))
	expired := !k.deadline.IsZero() && time.Until(k.deadline) <= 0
	switch {
	case errors.Is(err, errNoResponse) && expired:
		return c.errUnanswered("")
	case e.Reason == "" && k.pieces > 0:
		return errStreamBroken(k.pieces, err)
	case tooLarge(e):
		e.Code, e.Reason = codes.InvalidArgument, string(reason.PayloadTooLarge)
	case isBreak(e) && k.task.Idempotent:
		return nil
	case isBreak(e):
		return errFateUnknown("", err)
	case e.Reason == string(reason.Draining) && k.pieces == 0:
		if k.task.Idempotent || neverRan(&pb.Error{Metadata: e.Metadata}) {
			return nil
		}
	case e.Code == codes.DeadlineExceeded:
		e.cause = context.DeadlineExceeded
	case e.Code == codes.Canceled:
		e.cause = context.Canceled
	}
	return e
}

// isBreak reports whether the connection or a proxy has ended a call that a balancer may have had.
func isBreak(e *Error) bool {
	return e.Reason == "" && !e.permanent() && e.Code != codes.InvalidArgument
}

// errStreamBroken does not have the code UNAVAILABLE, since programs repeat such calls.
func errStreamBroken(pieces int, broke error) error {
	return &Error{
		Code: codes.DataLoss, Reason: string(reason.StreamBroken),
		Message: fmt.Sprintf("the answer is incomplete: the connection broke after piece %d (%s)", pieces, messageOf(broke)),
	}
}

// giveUpAt returns when the wait for a balancer ends.
func (k *streamCall) giveUpAt() time.Time {
	end := k.waitingSince.Add(k.patience)
	if !k.deadline.IsZero() && k.deadline.Before(end) {
		return k.deadline
	}
	return end
}

// pause waits before the next try, or until ctx ends. It returns the caller's error if no time is left for one.
func (k *streamCall) pause(ctx context.Context, atLeast time.Duration, last error) error {
	c, refusal := k.client, fromStatus(last)
	if refusal.Reason == string(reason.Draining) {
		k.patience = max(c.opt.connectTimeout, c.opt.restartTimeout)
	}
	end := k.giveUpAt()
	loop.Sleep(ctx, min(max(atLeast, min(refusal.RetryAfter, time.Second)), time.Until(end)))
	switch {
	case time.Now().Before(end):
		return nil
	case end.Equal(k.deadline):
		return c.errExpired("", "while there was no connection to "+c.target+": "+messageOf(last))
	}
	return c.errNoConnection("", last)
}
