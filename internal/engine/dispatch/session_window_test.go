package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
)

func TestBrokenStream_StoredTask_WaitsForItsWindow(t *testing.T) {
	for name, c := range map[string]struct {
		options Options
		change  func(*task.Task)
		drains  bool
		cause   error
		want    time.Duration
	}{
		"job":              {cause: ErrBroken, want: 20 * time.Second},
		"stored call":      {cause: ErrBroken, want: time.Second, change: func(t *task.Task) { t.Durable.Submitted = true }},
		"draining worker":  {cause: ErrBroken, want: time.Second, drains: true},
		"worker that left": {cause: ErrLeft},
		"no window":        {cause: ErrBroken, options: Options{ReconnectWindow: -1}},
		"long window":      {cause: ErrBroken, want: time.Minute, options: Options{ReconnectWindow: time.Minute}},
		"little time": {cause: ErrBroken, want: 5 * time.Second, change: func(t *task.Task) {
			t.Deadline = time.Now().Add(10 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.options.Store, c.options.Heartbeat = newStore(), time.Hour
				d, stored := open(t, c.options), durableTask("t", "x")
				if c.change != nil {
					c.change(&stored)
				}
				first := attach(t, d, "first", 1, "f")
				mustEnqueue(t, d, stored)
				assigned(t, first)
				if c.drains {
					first.Drain()
				}
				first.Detach(c.cause)
				broke := time.Now()
				assigned(t, attach(t, d, "second", 1, "f"))
				const pauseAfterLoss = 100 * time.Millisecond
				if waited := time.Since(broke) - pauseAfterLoss; waited != c.want {
					t.Errorf("it has waited %v, want %v", waited, c.want)
				}
			})
		})
	}
}
