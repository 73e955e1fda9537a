package task

import "time"

// Longest returns the longest wait, given the balancer's. That default neither shortens the first wait that the
// caller has asked for, nor leaves the caller's multiplier without effect.
func (b Backoff) Longest(usual time.Duration) time.Duration {
	switch {
	case b.Maximum != 0:
		return b.Maximum
	case b.Initial < usual:
		return usual
	case b.Multiplier != 0:
		return max(b.Initial, time.Hour)
	}
	return b.Initial
}
