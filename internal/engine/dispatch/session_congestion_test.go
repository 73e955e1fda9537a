package dispatch

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLongestUnsent_HeartbeatFollowsATask_CountsTheTaskOnlyWhileItsBuffersAreLeft(t *testing.T) {
	for buffers, want := range []time.Duration{0, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			o := &sendQueue{clock: stopwatch{time.Now()}, ready: make(chan struct{}, 1)}
			time.Sleep(time.Minute)
			o.stage(Assignment{TaskID: "task"})
			o.putAssignments()
			var f Frame
			o.take(&f)
			o.transit.buffers.Store(int64(buffers))
			o.done(o.clock.now())

			time.Sleep(2 * time.Second)
			o.beat(o.clock.now(), time.Second, true)
			if !o.take(&f) || !f.Heartbeat {
				t.Fatalf("the next frame is %+v", f)
			}
			time.Sleep(time.Second)
			if got := o.longestUnsent(); got != want {
				t.Errorf("with %d buffers left, the task has waited for %v, want %v", buffers, got, want)
			}
		})
	}
}
