// Package timespan formats durations, in forms that parse.Duration accepts.
package timespan

import (
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// Exact formats a setting without rounding it: 0, 5m, 1h30m, 24h, 7d.
func Exact(d time.Duration) string {
	switch {
	case d == 0:
		return "0"
	case d%day == 0 && (d >= 2*day || d <= -2*day):
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// Rounded formats a measured duration with a precision that suits its length: 310µs, 2.4ms, 1.5s, 1m10s, 20h1m, 2d.
// From 0 to 100 days, the result has at most 6 characters.
func Rounded(d time.Duration) string {
	switch length := d.Abs(); {
	case length < time.Millisecond:
		d = d.Round(time.Microsecond)
	case length < 10*time.Millisecond:
		d = d.Round(100 * time.Microsecond)
	case length < time.Second:
		d = d.Round(time.Millisecond)
	case length < time.Minute:
		d = d.Round(100 * time.Millisecond)
	case length < time.Hour:
		d = d.Round(time.Second)
	case length < 2*day:
		d = d.Round(time.Minute)
	default:
		d = d.Truncate(day)
	}
	if d == 0 {
		return "0s"
	}
	return Exact(d)
}
