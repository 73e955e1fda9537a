package worker

import (
	"fmt"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
)

// Snooze returns an error that puts the task off: it runs again after the given time, but at least
// 100 ms, and no attempt counts as failed. Task.Attempt still rises. One snooze that is longer than
// a default time to live extends that. Otherwise a task that would expire first fails with reason SNOOZED.
// Options.OnError is not called.
//
//	if !exportIsReady {
//		return nil, worker.Snooze(time.Minute)
//	}
//
// A balancer of version 0.3.0 or older ignores the time, and waits 0.1 to 10 s; the worker then
// logs one warning.
func Snooze(d time.Duration) error {
	d = max(d, time.Millisecond) // 0 would give the task back without a time
	return &failure.Error{Err: fmt.Errorf("snoozed for %v", d), Retry: failure.Yes, After: d, Snooze: true}
}

// snoozes reports whether an answer puts its task off.
func snoozes(f *pb.Failure) bool {
	return f.GetReason() == reasonCancelled && f.GetRetry() && f.GetRetryAfterMs() > 0
}

// checkSnooze warns once if the balancer ignores the time of a snooze.
func (p *pool) checkSnooze() {
	if !p.balancerSnoozes.Load() && !p.snoozeWarned.Swap(true) {
		p.errorLog.logger().Warn("the balancer is too old to know the time of a snooze, and runs the task again within 10 s: update it")
	}
}
