package server

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// latencies sends items at uneven times, and returns how long each took to a follower, the shortest first.
func (s *outputScene) latencies(items uint64) (all []time.Duration) {
	r := s.follow("")
	for n := uint64(1); n <= items; n++ {
		<-time.After(time.Duration(n*7%40) * time.Millisecond)
		sent := time.Now()
		s.w.Send(n, "x")
		r.Want(fmt.Sprintf("1:%d x", n))
		all = append(all, time.Since(sent))
	}
	slices.Sort(all)
	return all
}

// The time is simulated, and the store takes none of it.
func TestOutput_LoneFollowerAtAnotherBalancer_WaitsForNoLongInterval(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		s := &outputScene{T: t}
		s.holder, s.door = at.pair(Options{})
		s.at = s.holder
		s.run()
		const items = 1500 // for longer than one request to hurry lasts
		if all := s.latencies(items); all[items*99/100] > 30*time.Millisecond {
			t.Errorf("the median is %v, and the 99th percentile %v", all[items/2], all[items*99/100])
		}
	})
}
