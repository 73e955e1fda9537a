//go:build linux && !race

package rawsocket

import (
	"sync/atomic"
	"syscall"
	"time"
)

// slice is how long Go's scheduler lets a goroutine run while others wait: see
// forcePreemptNS in the runtime.
const slice = 10 * time.Millisecond

// monitor keeps the runtime's monitor (sysmon) from sleeping too long. Sysmon preempts
// goroutines that compute for long, and polls network and timers when all processors are
// busy. While the whole program is idle it sleeps until the next timer is due, or until a
// system call that the scheduler knows of. In most programs the read that ends the idle
// time is such a call; ours is not.
//
// So each read sets a timer for the end of a time slice. The timer does nothing: it only
// has to exist when sysmon goes to sleep. If it did not exist before, sysmon may already
// be in a longer sleep, and a system call wakes it.
var monitor = newLookout()

type lookout struct {
	timer *time.Timer
	start time.Time
	last  atomic.Int64 // when the timer was set, in nanoseconds since start
}

func newLookout() *lookout {
	l := &lookout{timer: time.AfterFunc(slice, func() {}), start: time.Now()}
	l.last.Store(-int64(slice))
	return l
}

// expect must be called after each read, before the data is passed on. It reports whether
// it had to wake sysmon.
func (l *lookout) expect() (woken bool) {
	now := int64(time.Since(l.start))
	if now-l.last.Load() < int64(slice/4) {
		return false // the timer is still due late enough
	}
	if !l.timer.Reset(slice) {
		_, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) // any system call will do
		woken = true
	}
	l.last.Store(now)
	return woken
}
