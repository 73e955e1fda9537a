package client

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/connectivity"

	pb "reparto/gen/reparto/v1"
)

// A reloaded proxy, or a server that limits the age of connections, sends GOAWAY: it
// accepts no new streams and lets open ones finish. A client's stream never finishes by
// itself, so the server would eventually cut it, with tasks in flight. Therefore the
// Client opens another stream for new tasks, and closes the old one when no task is in
// flight on it.

// errGoAway is why a stream accepts no more tasks.
var errGoAway = errors.New("the connection is to end")

const (
	// minStreamAge is the least age at which a stream is replaced, so that the Client
	// does not redial continuously if a server ends each connection at once.
	minStreamAge = 250 * time.Millisecond
	// breakTime is how long after its connection a broken stream may report its end.
	breakTime = 20 * time.Millisecond
)

// watchGoAway returns a channel that is closed once the stream's connection has received
// a GOAWAY and the stream still works. It is never closed if the stream breaks or ctx
// ends first.
func (st *streams) watchGoAway(ctx context.Context, s *session) <-chan struct{} {
	got := make(chan struct{})
	if st.state == nil {
		return got
	}
	st.running.Go(func() {
		state := st.state.GetState()
		for state == connectivity.Connecting { // the state may lag behind the connection
			if !st.state.WaitForStateChange(ctx, state) {
				return
			}
			state = st.state.GetState()
		}
		if state == connectivity.Ready && !st.state.WaitForStateChange(ctx, state) {
			return
		}
		timer := time.NewTimer(max(time.Until(s.began.Add(minStreamAge)), breakTime))
		defer timer.Stop()
		select {
		case <-timer.C:
			close(got)
		case <-ctx.Done():
		}
	})
	return got
}

// retire stops sending new tasks on a stream. It returns false if the balancer is
// stopping: then the balancer ends the stream.
func (st *streams) retire(s *session) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !st.accepting {
		return false
	}
	st.setRetired(s)
	st.accepting, st.lastErr = false, nil
	now := time.Now()
	for _, k := range st.inFlight.pending {
		k.since = now // they had a stream until now
	}
	signal(st.expiryChanged)
	return true
}

// retireRefusing retires a stream whose balancer has refused a task because it stops. It reports whether the stream
// was useful.
func (st *streams) retireRefusing(s *session) (useful bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.setRetired(s)
	signal(st.expiryChanged)
	return s.useful(time.Now())
}

// setRetired leaves a stream and its cancellations to drainStream. The caller holds mu.
func (st *streams) setRetired(s *session) {
	s.retired = true
	s.cancels, st.cancels = append(s.cancels, st.cancels...), st.cancels[:0]
	signal(s.changed)
}

// drainStream serves a retired stream until its tasks have their outcomes, or it breaks.
// From now on only drainStream sends on it.
func (st *streams) drainStream(life context.Context, s *session, broke <-chan error, cancel context.CancelFunc) {
	defer cancel()
	beats := s.beats()
	defer beats.Stop()
	var err error
	for busy := true; busy && err == nil; {
		select {
		case err = <-broke:
		case <-beats.C:
			s.beat()
		case <-s.changed:
			busy = s.sendCancels()
		}
	}
	if err == nil {
		cancel()
		st.opt.log.Debug("the old connection is left", "address", st.target, "end", <-broke)
		return
	}
	st.opt.log.Info("connection lost", "address", st.target, "error", err)
	if life.Err() == nil { // else Close ends the tasks in flight
		st.afterBreak(s, err)
	}
}

// sendCancels sends the pending cancellations of a retired stream, and reports whether it
// still has tasks in flight.
func (s *session) sendCancels() bool {
	for {
		s.streams.mu.Lock()
		n := min(len(s.cancels), maxFrameCancels)
		numbers := s.cancels[:n:n]
		s.cancels = s.cancels[n:]
		busy := s.inFlight > 0
		s.streams.mu.Unlock()
		if !busy || n == 0 {
			return busy
		}
		if err := s.stream.Send(&pb.SubmitStreamRequest{CancelNumbers: numbers}); err != nil {
			return true // the reader gets the error
		}
	}
}

// cancelSent cancels a task at its balancer. The caller holds mu.
func (st *streams) cancelSent(k *call) {
	if k.on.retired {
		k.on.cancels = append(k.on.cancels, k.number)
		signal(k.on.changed)
		return
	}
	st.cancels = append(st.cancels, k.number)
	st.wake()
}
