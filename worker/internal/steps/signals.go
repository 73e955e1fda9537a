package steps

import (
	"context"
	"errors"
	"fmt"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// Receive returns the signal that the task has taken under a name. If there is none yet, it takes one or waits.
func (r *Run) Receive(ctx context.Context, name, signal string) (*pb.Signal, error) {
	if !ValidName(signal) {
		return nil, Misuse(name, reason.SignalName, fmt.Sprintf("invalid signal %.128q: %s", signal, nameRule))
	}
	timeout := onlyTimeout(ctx, name)
	taken, err := r.take(ctx, name, func(c *call) error { return r.awaitSignal(ctx, c, signal, timeout) })
	if err != nil {
		return nil, err
	}
	if len(taken) == 0 {
		late := timedOut(name, reason.WaitTimeout, fmt.Sprintf("no signal %q has come in time", signal))
		return nil, r.Failed(ctx, name, late)
	}
	return taken[0], nil
}

// CloseInbox returns the signals that were unread when the task first called it with this name.
func (r *Run) CloseInbox(ctx context.Context, name string) ([]*pb.Signal, error) {
	return r.take(ctx, name, func(c *call) error {
		saved, err := r.tryToTake(ctx, c, &pb.Receive{Name: name, CloseInbox: true})
		if err == nil && !saved {
			return fmt.Errorf("%q: the balancer has not closed the inbox", name)
		}
		return err
	})
}

// take makes a call whose work saves signals under its name, and returns these.
func (r *Run) take(ctx context.Context, name string, work func(*call) error) ([]*pb.Signal, error) {
	c := newCall(ctx, receive, name)
	c.names = []string{name}
	done := func() bool {
		_, saved := r.saved[name]
		return saved
	}
	err := r.do(ctx, c, done, func() error {
		if err := r.require(name, feature.Signals); err != nil {
			return err
		}
		if err := r.begin(ctx, c); err != nil {
			return err
		}
		return work(c)
	})
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.signals[name], nil
}

// awaitSignal returns nil when the receive is saved; see SIGNALS in worker.proto.
func (r *Run) awaitSignal(ctx context.Context, c *call, signal string, timeout Timeout) error {
	for late := r.isOver(timeout); ; {
		saved, err := r.tryToTake(ctx, c, &pb.Receive{Name: c.name, Signal: signal, OrNone: late})
		switch {
		case saved || err != nil:
			return err
		case late:
			return fmt.Errorf("%q: the balancer has not saved the receive after its timeout", c.name)
		}
		err = r.race(ctx, c, &wait{suspend: &pb.Suspend{Signal: signal}, timeout: timeout})
		if late = errors.Is(err, errTimeout); err != nil && !late {
			return err
		}
	}
}

// tryToTake sends a receive, unless the call is cancelled, and reports whether it is saved.
func (r *Run) tryToTake(ctx context.Context, c *call, receive *pb.Receive) (saved bool, _ error) {
	r.mu.Lock()
	err := r.refused(ctx, c)
	r.mu.Unlock()
	if err != nil {
		return false, err
	}
	answer, err := r.send(ctx, c.name, &pb.Save{Receive: receive})
	if err != nil {
		return false, err
	}
	if ctx.Err() != nil {
		for _, s := range answer.GetSignals() {
			r.host.Warn(Warning{
				Name: c.name, Detail: fmt.Sprintf("signal %q with the ID %q", s.GetName(), s.GetSignalId()), Always: true,
				Message: "a receive was cancelled while it took a signal, which no other receive gets: use a timeout instead",
			})
		}
	}
	_, saved = r.lookup(c.name)
	return saved, nil
}
