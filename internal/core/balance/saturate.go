package balance

import (
	"math"
	"time"
)

// plus returns a+b, or the largest or smallest number if the sum does not fit.
func plus[T ~int64](a, b T) T {
	switch sum := a + b; {
	case a > 0 && b > 0 && sum < 0:
		return math.MaxInt64
	case a < 0 && b < 0 && sum >= 0:
		return math.MinInt64
	default:
		return sum
	}
}

// times returns d*by, but at most the longest duration.
func times(d time.Duration, by float64) time.Duration {
	if product := float64(d) * by; product < math.MaxInt64 { // the constant is rounded up
		return time.Duration(product)
	}
	return math.MaxInt64
}

// nanos returns t in nanoseconds since 1970. For a time before 1678 or after 2261 it
// returns the smallest or largest number.
func nanos(t time.Time) int64 {
	switch s := t.Unix(); {
	case s >= math.MaxInt64/int64(time.Second):
		return math.MaxInt64
	case s <= math.MinInt64/int64(time.Second):
		return math.MinInt64
	}
	return t.UnixNano()
}
