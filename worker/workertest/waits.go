package workertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// longestSleep is how long a sleep takes at most while a step keeps its handler from being suspended.
const longestSleep = time.Second

// pass answers the saves of one call of the handler.
type pass struct {
	run     *Run
	attempt context.Context
	// asked has when each wait was first sent. The run's mutex guards it.
	asked map[string]time.Time
}

// save is steps.Host.Save. A wait is not over at first, so that the handler is suspended. If it asks again, a step is
// running, which may depend on it.
func (p *pass) save(_ context.Context, s *pb.Save) (saved *pb.Saved, _ error) {
	r, w := p.run, s.GetWait()
	key := w.GetSleepName() + "\n" + w.GetSignal() + "\n" + strings.Join(slices.Concat(w.GetChildren(), w.GetSignals()), "\n")
	var asked time.Time
	refused := false
	r.locked(func() {
		saved = r.ledger.apply(s)
		refused = saved.GetError() != nil
		for _, c := range saved.GetChildren() {
			refused = refused || c.GetError() != nil
		}
		if s.GetBeginAgain() == nil { // the next life has a check of its own
			r.check.noteSave(r.ledger.State, refused)
		}
		if asked = p.asked[key]; asked.IsZero() {
			p.asked[key] = time.Now()
		}
	})
	if w == nil || refused || asked.IsZero() {
		return saved, nil
	}
	r.play(p.attempt, w)
	r.mu.Lock()
	defer r.mu.Unlock()
	saved.Inputs, saved.Ready = r.ledger.outcomes(w)
	sleep := min(time.Duration(w.GetSleepMs())*time.Millisecond, longestSleep)
	if steps.IsTimeout(w.GetSleepName()) && r.ledger.sleeps[w.GetSleepName()] > r.ledger.now {
		sleep = time.Duration(w.GetSleepMs()) * time.Millisecond
	}
	if name := w.GetSleepName(); name != "" && (time.Since(asked) >= sleep || r.ledger.sleepEnd(name) != 0) {
		r.ledger.endSleep(name)
		saved.Ready = true
	}
	return saved, nil
}

// endFirst ends the first of some waits: children take no time, and then the time passes until the end of a sleep.
// No time passes for a timeout alone. It returns worker.ErrSuspended if none can end.
func (r *Run) endFirst(ctx context.Context, waits []*pb.Suspend) error {
	for {
		for _, w := range waits {
			r.play(ctx, w)
		}
		over, sleep := false, ""
		r.locked(func() { over, sleep = r.ledger.first(waits) })
		switch {
		case over:
			return nil
		case sleep == "":
			return worker.ErrSuspended
		case r.sleepUnlessExpiry(sleep, waits):
			return nil
		}
	}
}

// first reports whether one of the waits for children or signals is over, and returns the sleep that ends next.
func (l *ledger) first(waits []*pb.Suspend) (over bool, sleep string) {
	passes := false
	for _, w := range waits {
		_, ended := l.outcomes(w)
		over = over || ended
		name := w.GetSleepName()
		if name == "" {
			continue
		}
		passes = passes || !steps.IsTimeout(name) || l.sleeps[name] <= l.now
		if sleep == "" || l.sleeps[name] < l.sleeps[sleep] {
			sleep = name
		}
	}
	if !passes {
		return over, ""
	}
	return over, sleep
}

// sleepUnlessExpiry ends a sleep and those that end with it, or lets the time pass until a child expires before.
func (r *Run) sleepUnlessExpiry(name string, waits []*pb.Suspend) (slept bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := &r.ledger
	if expiry, ok := l.firstExpiry(waits); ok && l.now < expiry && expiry < l.sleeps[name] {
		l.now = expiry
		return false
	}
	l.endSleep(name)
	for _, w := range waits {
		if other := w.GetSleepName(); other != "" && other != name && l.sleeps[other] <= l.now {
			l.endSleep(other)
		}
	}
	return true
}

// play ends the children of a wait, as far as it can and the wait needs it.
func (r *Run) play(ctx context.Context, w *pb.Suspend) {
	r.playing.Lock()
	defer r.playing.Unlock()
	for _, name := range w.GetChildren() {
		var c *child
		var ended, expired bool
		r.locked(func() {
			c = r.ledger.children[name]
			ended, expired = c.ended(), 0 < c.expires && c.expires <= r.ledger.now
		})
		if !ended {
			if outcome := r.outcomeOf(ctx, c, expired); outcome != nil {
				r.locked(func() { r.ledger.end(c, outcome) })
				ended = true
			}
		}
		if ended && w.GetAny() {
			return
		}
	}
}

// outcomeOf runs a child, and returns nil if it does not end.
func (r *Run) outcomeOf(ctx context.Context, c *child, expired bool) *pb.Input {
	h := r.Children[c.task.Function]
	if h == nil && expired {
		why := &pb.Failure{Reason: string(reason.TaskExpired)}
		return &pb.Input{State: pb.TaskState_TASK_STATE_EXPIRED, Failure: why}
	} else if h == nil {
		return nil
	}
	result, err := r.callChild(ctx, h, c)
	switch {
	case errors.Is(err, worker.ErrSuspended):
		return nil
	case err != nil:
		combined := failure.Combine(err)
		return &pb.Input{State: pb.TaskState_TASK_STATE_FAILED, Failure: combined.Failure()}
	}
	return &pb.Input{State: pb.TaskState_TASK_STATE_SUCCEEDED, Result: result}
}

func (r *Run) callChild(ctx context.Context, h worker.Handler, c *child) ([]byte, error) {
	ctx, _ = Context(ctx) // its output is not its parent's
	c.run.Children, c.run.MaxPayload, c.run.Errors = r.Children, r.MaxPayload, r.Errors
	c.run.RepeatFailures = r.RepeatFailures
	var now time.Duration
	r.locked(func() { now = r.ledger.now })
	if c.called { // the child's timeouts pass with its parent's time
		c.run.Advance(now - c.calledAt)
	}
	c.called, c.calledAt = true, now
	return c.run.Call(ctx, h, c.task)
}
