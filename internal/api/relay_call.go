package api

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/engine/output"
	"reparto/internal/wire"
	"reparto/internal/wire/relay"
)

// verdictMargin is how much longer than the reconnect window a call waits for its verdict after its worker's session
// has ended.
const verdictMargin = time.Second

// relayedCall is one call of RelayMethod, or one WebSocket. Its goroutine waits for the verdict, while two others pass
// messages on. These may outlast it, so they must not use the call, which a pool reuses.
type relayedCall struct {
	c       *call
	m       *RelayedMethod
	backlog *output.RelayBacklog
	early   *earlyRequests
	began   time.Time
	// reconnectWindow is how long the task may wait for a worker whose session has ended.
	reconnectWindow time.Duration
	opened          chan *relay.Conn // gets the worker's end, at most once

	// Only the goroutine that waits for the verdict uses the rest.
	worker   *relay.Conn // nil until it is opened
	isCutOff bool        // see dispatch.PieceWaiter
}

// newRelayedCall makes c a relayed call. The caller must close the result.
func (s *Tasks) newRelayedCall(c *call, m *RelayedMethod) *relayedCall {
	owner := c.batch[0].Task.Owner
	c.relay = &relayedCall{
		c: c, m: m, backlog: s.relays.Open(owner), early: s.earlyBudget.open(owner, m), began: time.Now(),
		reconnectWindow: max(s.limits.ReconnectWindow, 0), opened: make(chan *relay.Conn, 1),
	}
	return c.relay
}

// await relays the call until it has a verdict. It is the await of submitAnd.
func (r *relayedCall) await(ctx context.Context) error {
	var workerEnded, earlyRefused <-chan struct{}
	var drained, verdictOverdue, mustReadAhead <-chan time.Time
	draining := r.m.Draining
	if !r.early.holdWindow() {
		mustReadAhead = time.After(readAheadAfter)
	}
	for {
		select {
		case <-r.c.done:
			return nil
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		case <-mustReadAhead:
			earlyRefused = r.early.readAhead()
		case <-earlyRefused:
			return r.cutOff(errEarlyFull())
		case r.worker = <-r.opened:
			r.splice()
			workerEnded, mustReadAhead, earlyRefused = r.worker.Done(), nil, nil
		case <-workerEnded:
			workerEnded = nil
			if r.hasLostWorker() { // the verdict counts the loss against that worker
				verdictOverdue = time.After(r.reconnectWindow + verdictMargin)
			} else if !r.isWhole() && ctx.Err() == nil {
				return r.cutOff(brokenRelay(r.worker.Err()))
			}
		case <-verdictOverdue:
			return r.cutOff(brokenRelay(relay.ErrSessionEnded))
		case <-r.backlog.Dropped():
			return r.cutOff(brokenRelay(output.ErrRelayStalled))
		case <-draining:
			draining, drained = nil, time.After(time.Until(r.began.Add(lifeInDrain(r.m.DrainTimeout))))
		case <-drained:
			return r.cutOff(&refusal{
				code: codes.Unavailable, reason: string(reason.Draining), retryAfter: retryHint,
				message:  "the balancer is stopping, and has ended this call, which has run in part; call again",
				metadata: map[string]string{"attempts": "1"},
			})
		}
	}
}

// lifeInDrain returns how long a relayed call may last once the balancer drains. The rest of the timeout lets the
// worker leave, even if the call has begun just before the drain.
func lifeInDrain(drainTimeout time.Duration) time.Duration {
	return drainTimeout - min(drainTimeout/2, 2*time.Second)
}

func (r *relayedCall) cutOff(err error) error {
	r.isCutOff = true
	return err
}

// isWhole reports whether the caller has got the whole answer.
func (r *relayedCall) isWhole() bool { return r.worker != nil && errors.Is(r.worker.Err(), io.EOF) }

func (r *relayedCall) hasLostWorker() bool {
	return r.worker != nil && errors.Is(r.worker.Err(), relay.ErrSessionEnded)
}

// hasOpened reports whether the worker has opened the call. Call it after submitAnd has returned.
func (r *relayedCall) hasOpened() bool {
	select {
	case r.worker = <-r.opened:
	default:
	}
	return r.worker != nil
}

// status returns the error for the caller. err is the result of submitAnd.
func (r *relayedCall) status(err error) error {
	switch failure := r.c.o.Failure; {
	case err != nil:
		return err
	case r.hasOpened() && r.hasLostWorker():
		return brokenRelay(relay.ErrSessionEnded)
	case failure != nil:
		return methodError(failure)
	case !r.isWhole():
		return brokenRelay(errors.New("the worker has reported a success before its messages were passed on"))
	}
	return nil
}

// close frees the call. Call it after submitAnd has returned.
func (r *relayedCall) close() {
	if r.hasOpened() {
		r.worker.Close(errCallEnded)
	}
	r.early.release()
	r.backlog.Close()
}

var errCallEnded = errors.New("the call has ended")

// brokenRelay returns the status of a call whose messages no longer pass.
func brokenRelay(err error) error {
	_, hasStatus := status.FromError(err)
	switch {
	case hasStatus: // of the caller's stream
		return err
	case errors.Is(err, output.ErrRelayStalled):
		return NewRefusal(codes.ResourceExhausted, reason.SlowConsumer, err.Error()+"; read faster, or raise --memory")
	case errors.Is(err, relay.ErrTooLarge):
		return NewRefusal(codes.ResourceExhausted, reason.ResultTooLarge,
			"the worker's response: "+err.Error()+"; send less, or raise the balancer's --max-message")
	case errors.Is(err, relay.ErrSessionEnded):
		return NewRefusal(codes.Unavailable, reason.WorkerLost,
			"the worker was lost while it answered; the call has run in part, and is not repeated")
	}
	return brokenStream(err)
}

// splice begins to pass messages both ways.
func (r *relayedCall) splice() {
	m, worker, backlog, early := r.m, r.worker, r.backlog, r.early
	early.release()
	worker.OnUsage(func(u relay.Usage) error {
		if u.LacksCredit {
			u.Bytes += m.Window
		}
		return backlog.Resize(u.Bytes)
	})
	m.Go(func() { passRequests(m.Method, early, worker) })
	m.Go(func() { worker.Close(passResponses(worker, m.Caller, backlog)) })
}

// passRequests sends End only after the caller's own, so that a service never takes a part of the requests for all.
func passRequests(methodName string, requests *earlyRequests, worker *relay.Conn) {
	err := worker.Send(relay.Head, []byte(methodName))
	for err == nil {
		var message wire.Parts
		message, err = requests.next()
		if err == nil {
			err = worker.SendParts(message)
		} else if errors.Is(err, io.EOF) {
			_ = worker.Send(relay.End, nil) // await gets the error too
		}
	}
}

// passResponses returns nil when it has passed on the whole answer.
func passResponses(worker *relay.Conn, caller RelayCaller, backlog *output.RelayBacklog) error {
	for isFirst := true; ; isFirst = false {
		kind, message, err := worker.RecvParts()
		switch {
		case err != nil || kind == relay.End:
			return err
		case kind == relay.Data:
			err = passMessage(message, caller, backlog)
		case isFirst:
			err = caller.SendHead(message.Join())
		default:
			err = errors.New("the worker has sent a head that is not its first frame")
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func passMessage(message wire.Parts, caller RelayCaller, backlog *output.RelayBacklog) error {
	if err := backlog.Pin(message.Len()); err != nil {
		return err
	}
	defer backlog.Unpin()
	return caller.Send(message)
}
