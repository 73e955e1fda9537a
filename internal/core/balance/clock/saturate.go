package clock

import (
	"math"
	"time"
)

// Plus returns a+b, or the largest or smallest number if the sum does not fit.
func Plus[T ~int64](a, b T) T {
	switch sum := a + b; {
	case a > 0 && b > 0 && sum < 0:
		return math.MaxInt64
	case a < 0 && b < 0 && sum >= 0:
		return math.MinInt64
	default:
		return sum
	}
}

// Times returns d*by, but at most the longest duration.
func Times(d time.Duration, by float64) time.Duration {
	if product := float64(d) * by; product < math.MaxInt64 { // the constant is rounded up
		return time.Duration(product)
	}
	return math.MaxInt64
}

// Nanos returns t in nanoseconds since 1970. For a time before 1678 or after 2261 it
// returns the smallest or largest number.
func Nanos(t time.Time) int64 {
	switch s := t.Unix(); {
	case s >= math.MaxInt64/int64(time.Second):
		return math.MaxInt64
	case s <= math.MinInt64/int64(time.Second):
		return math.MinInt64
	}
	return t.UnixNano()
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Sooner returns the earlier of two times, of which zero means never.
func Sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
