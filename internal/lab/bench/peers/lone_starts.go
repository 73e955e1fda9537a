package main

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// machineClock reads CLOCK_MONOTONIC, so that times of different processes can be compared. Node's process.hrtime and
// Python's time.monotonic read the same clock.
func machineClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}

// startLog collects the times at which a worker's handlers start. It sends them to the parent process only at the end
// of each phase of the benchmark, so that the report does not disturb the measurement.
type startLog struct {
	report say

	mu    sync.Mutex
	loads []int           // the number of jobs in each remaining phase of the benchmark, the current one first
	times []time.Duration // when each handler of the current phase started, on the monotonic clock
}

// add records that a handler starts now. A nil startLog records nothing.
func (l *startLog) add() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = append(l.times, machineClock())
	if len(l.loads) > 0 && len(l.times) == l.loads[0] {
		l.report("starts", l.times)
		l.loads, l.times = l.loads[1:], nil
	}
}
