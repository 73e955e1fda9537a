package worker

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/internal/wire/method"
	"reparto/internal/wire/relay"
)

// defaultRelayDrain stands for Options.DrainTimeout in a relayed call if that is 0, since a stream may never end.
const defaultRelayDrain = 30 * time.Second

var errRelayDrained = errors.New("the worker is stopping; call again")

// relayedCall is the worker's end of a relayed call; see RELAYED CALLS in worker.proto.
type relayedCall struct {
	*relay.Conn
	// ctx ends with the call: if its job is cancelled, its connection has ended, or the worker drains it.
	ctx     context.Context
	cancel  context.CancelCauseFunc
	watched chan struct{} // closed when watch has returned
}

// openRelay begins the relayed call of the job in ctx. Close the call afterwards.
func (j *job) openRelay(ctx context.Context) *relayedCall {
	c := &relayedCall{Conn: j.pool.relays.Load().Open(j.answer.Token), watched: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	go c.watch(j.pool.stopping, time.Now().Add(cmp.Or(j.pool.drainTimeout, defaultRelayDrain)))
	return c
}

// watch ends the context and the connection together. Once stopping is closed, it ends both at drainAt.
func (c *relayedCall) watch(stopping <-chan struct{}, drainAt time.Time) {
	defer close(c.watched)
	var drained <-chan time.Time
	for c.ctx.Err() == nil {
		select {
		case <-stopping:
			stopping, drained = nil, time.After(time.Until(drainAt))
		case <-drained:
			c.cancel(errRelayDrained)
		case <-c.Done():
			c.cancel(c.Err())
		case <-c.ctx.Done():
		}
	}
	c.Close(context.Cause(c.ctx))
}

func (c *relayedCall) close() {
	c.cancel(nil)
	<-c.watched
}

// finish ends the answer, and returns nil when the balancer has passed all of it on.
func (c *relayedCall) finish() error {
	_ = c.Send(relay.End, nil) // AwaitEnd returns the error
	return c.AwaitEnd()
}

// brokenRelay returns the status for an error of a relayed call's connection.
func brokenRelay(err error) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case errors.Is(err, relay.ErrTooLarge):
		return status.Error(codes.ResourceExhausted, err.Error())
	case errors.Is(err, relay.ErrSessionEnded), errors.Is(err, relay.ErrProtocol):
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(err, errRelayDrained), errors.Is(err, errDrainTimeout), errors.Is(err, errStopping):
		return status.Error(codes.Unavailable, errRelayDrained.Error())
	case errors.Is(err, io.EOF):
		return status.Error(codes.Canceled, "the call has ended")
	}
	return status.Error(codes.Canceled, err.Error()) // the balancer has ended the call
}

// takesRelayed reports whether the worker takes relayed calls: those of a route, or WebSockets.
func (r *runner) takesRelayed() bool {
	return r.pool.forwarding != nil || slices.ContainsFunc(r.functions, method.IsRoute)
}

// beginRelays gives an accepted session its relay, unless the worker needs none. Call it before the first assignment.
func (r *runner) beginRelays(s *session) {
	if r.takesRelayed() {
		s.relays = relay.NewMux(relay.Options{Wake: r.pool.signal, MaxMessage: s.limits.message})
		r.pool.relays.Store(s.relays)
	}
}

// sendRelayed is like sendFrame, for the frames of relayed calls. They have a message of their own, so that neither
// they nor results wait for room.
func (s *session) sendRelayed(f *frame) (sent bool, err error) {
	if s.relays == nil {
		return false, nil
	}
	f.reset()
	f.pb.Relayed = s.relays.Take(min(relay.TakeBytes, s.limits.message/4))
	if len(f.pb.Relayed) == 0 {
		return false, nil
	}
	err = s.stream.Send(&f.pb)
	f.pb.Relayed = nil
	s.lastSent.Store(int64(time.Since(s.started)))
	return true, err
}
