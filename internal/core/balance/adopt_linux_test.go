package balance

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"reparto/internal/core/task"
)

func threadTime(b *testing.B) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		b.Fatal(err)
	}
	return time.Duration(t.Nano())
}

// BenchmarkAdoption reports how long the adoption of many tasks blocks the State: the
// processor time of the longest and of the median step. A clock would count other programs
// too.
func BenchmarkAdoption(b *testing.B) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const tasks, page = 500_000, 200
	var steps []time.Duration
	for b.Loop() {
		s := New(Options{})
		a := s.Adopt(start)
		records := make([]task.Record, page)
		blocked := func(step func()) {
			began := threadTime(b)
			step()
			steps = append(steps, threadTime(b)-began)
		}
		for i := 0; i < tasks; i += page {
			for k := range records { // in an order that has nothing to do with the IDs
				records[k] = stored(fmt.Sprintf("t%06d", i+k), start.Add(time.Duration((i+k)*7919%tasks)*time.Millisecond))
			}
			if n := s.Needs(page); n.Tasks > 0 {
				room := NewRoom(n)
				blocked(func() { s.Use(room) })
			}
			blocked(func() { a.Add(start, records); s.Take() })
		}
		if n := s.Counts().Queued; n != tasks {
			b.Fatalf("%d tasks are queued", n)
		}
	}
	slices.Sort(steps)
	for name, d := range map[string]time.Duration{"ms-longest": steps[len(steps)-1], "ms-99.9%": steps[len(steps)*999/1000], "ms-median": steps[len(steps)/2]} {
		b.ReportMetric(d.Seconds()*1000, name)
	}
}
