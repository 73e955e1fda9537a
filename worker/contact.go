package worker

import (
	"context"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// contact decides whether a task may start, by when the frames of its session were read; see
// STARTING in worker.proto. The zero value allows every start.
type contact struct {
	interval time.Duration // of heartbeats
	heard    time.Time     // when the last frame was read
	// doubtUntil is set by a frame that ends a gap. It and those behind it may be from before the
	// balancer gave up the session, so only a frame after this time shows that the session exists, or one that
	// returns the latest probe.
	doubtUntil time.Time
	probe      uint64 // the number of gaps
}

// gap reports whether the balancer may have given up the session since the last frame. The
// worker's last heartbeat may be one interval older than that frame.
func (c *contact) gap(now time.Time) bool {
	// The monotonic clock stops while the machine is suspended.
	silence := max(now.Sub(c.heard), now.Round(0).Sub(c.heard))
	return c.interval > 0 && silence >= (silentAfter-1)*c.interval
}

func (c *contact) doubted() bool { return !c.doubtUntil.IsZero() }

func (c *contact) allowsStart(now time.Time) bool { return !c.doubted() && !c.gap(now) }

func (c *contact) read(now time.Time) {
	if c.gap(now) {
		c.doubtUntil = now.Add(c.interval)
	} else if !now.Before(c.doubtUntil) {
		c.doubtUntil = time.Time{}
	}
	c.heard = now
}

// beginContact is called before the first frame of a session is handled.
func (p *pool) beginContact(interval time.Duration, registered time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.contact = contact{interval: interval, heard: registered}
}

// frameRead is called before each frame is handled. After a gap it returns the probe to send, and otherwise 0.
func (p *pool) frameRead(now time.Time) (probe uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.contact.gap(now) {
		p.epoch++
		p.contact.probe++
		probe = p.contact.probe
	}
	p.contact.read(now)
	p.wake()
	return probe
}

// probeReturned is called after the cancellations of a frame with a probe are handled.
func (p *pool) probeReturned(probe uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if probe == p.contact.probe {
		p.contact.doubtUntil = time.Time{}
		p.wake()
	}
}

// endContact gives back the jobs that have not begun when their session ends. A claim would not
// show that they are still this worker's: another balancer accepts claims of tasks that it does not
// know.
func (p *pool) endContact() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	for j := p.waiting.pop(); j != nil; j = p.waiting.pop() {
		j.answer.Failure = p.forwarding.givenBack("the worker's session ended before the task began")
		p.finish(j)
	}
}

// mayStillBegin is called after each download that precedes a handler, since that may take any time. It returns
// failure.ErrNotBegun if the balancer may have given the task to another worker meanwhile.
func mayStillBegin(ctx context.Context) error {
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		if _, current := j.isCurrent(); !current {
			return failure.ErrNotBegun
		}
	}
	return nil
}

// isCurrent returns the epoch of the pool, and reports whether the assignment is known to be current in it.
func (j *job) isCurrent() (epoch uint32, current bool) {
	p := j.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.epoch, j.epoch == p.epoch && !p.contact.gap(time.Now())
}

// awaitContact is steps.Host.Contact. After a gap or a break, only the answer to a save proves that the
// assignment is still current; see endContact. An empty one writes nothing.
func (j *job) awaitContact(ctx context.Context, name string) error {
	p := j.pool
	for {
		epoch, current := j.isCurrent()
		if current {
			return nil
		}
		answer, err := j.save(ctx, &pb.Save{})
		if err != nil {
			return err
		}
		if answer.GetError() != nil {
			return steps.Refusal(name, answer.GetError())
		}
		p.mu.Lock()
		j.epoch = epoch
		p.mu.Unlock()
	}
}

// givenBack returns the answer that returns a task to the balancer, without a failed attempt.
func givenBack(why string) *pb.Failure {
	f := failure.New(reasonCancelled, why)
	f.Retry = true
	return f
}
