package display

import (
	"time"

	"reparto/internal/text/timespan"
)

// At formats a time for people: in the form that --run-at takes, and how far away it is.
func At(when time.Time) string {
	if when.IsZero() {
		return "-"
	}
	text := Moment(when)
	if d := time.Until(when); d > 0 {
		return text + " (in " + timespan.Rounded(d) + ")"
	}
	return text + " (" + timespan.Rounded(time.Since(when)) + " ago)"
}

// Moment formats a time as --run-at takes it. The balancer's messages have the same form.
func Moment(when time.Time) string { return when.UTC().Format(time.RFC3339) }

// Age formats how long ago a time was.
func Age(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return timespan.Rounded(time.Since(t))
}
