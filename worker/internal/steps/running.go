package steps

import (
	linked "container/list"
	"context"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
	"reparto/worker/internal/output"
)

const (
	// slowStep is how long the first try of a step runs before it is reported.
	slowStep        = 200 * time.Millisecond
	maxLastErrorLen = 1024
)

// running reports the step that a handler is in; see RunningStep in worker.proto. The run's mutex guards it.
type running struct {
	// steps has the *call of each step that does its work, oldest first.
	steps linked.List
	// reported is the step of the last report; nil if that has named none.
	reported *call
	// timer is set while armed. Quick steps that follow each other share one period of it.
	timer *time.Timer
	armed bool
	// overlapped says that a step has begun beside or inside another call.
	overlapped bool
}

// track reports a step if it takes some time, until end is called.
func (r *Run) track(c *call) (end func()) {
	if r.host.Running == nil {
		return func() {}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	tracked := r.running.steps.PushBack(c)
	if r.running.steps.Len() > 1 || r.journal.Parallel() {
		r.running.overlapped = true
	}
	r.reportRunning()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running.steps.Remove(tracked)
		r.reportRunning()
	}
}

func (r *Run) reportRunning() {
	if r.phase == returned {
		return
	}
	var slow *call
	if first := r.running.steps.Front(); first != nil {
		c := first.Value.(*call)
		if left := slowStep - time.Since(c.began); left > 0 && c.try.number == 1 {
			r.reportAfter(left)
		} else {
			slow = c
		}
	}
	if slow == r.running.reported {
		return
	}
	r.running.reported = slow
	report := &pb.RunningStep{}
	if slow != nil {
		report.Name, report.TryNumber = slow.name, int32(slow.try.number)
		report.LastError = clip.Valid(slow.try.lastError, maxLastErrorLen)
	}
	r.host.Running(report)
}

func (r *Run) reportAfter(d time.Duration) {
	switch {
	case r.running.armed:
	case r.running.timer == nil:
		r.running.timer = time.AfterFunc(d, r.reportLater)
	default:
		r.running.timer.Reset(d)
	}
	r.running.armed = true
}

func (r *Run) reportLater() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running.armed = false
	r.reportRunning()
}

// Source returns the source of the data that the calling goroutine emits with ctx; nil outside steps.
func (r *Run) Source(ctx context.Context) *output.Source {
	if r == nil {
		return nil
	}
	if step := r.stepAround(ctx); step != nil {
		return &step.source
	}
	return nil
}
