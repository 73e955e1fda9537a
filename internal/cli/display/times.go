package display

import (
	"time"

	"reparto/internal/cli"
)

// At formats a time for people: in the form that --run-at takes, and how far away it is.
func At(when time.Time) string {
	if when.IsZero() {
		return "-"
	}
	text := Moment(when)
	if d := time.Until(when); d > 0 {
		return text + " (in " + Span(d) + ")"
	}
	return text + " (" + Span(time.Since(when)) + " ago)"
}

// Moment formats a time as --run-at takes it. The balancer's messages have the same form.
func Moment(when time.Time) string { return when.UTC().Format(time.RFC3339) }

// Age formats how long ago a time was.
func Age(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return Span(time.Since(t))
}

// Span formats a duration with a precision that suits its length, in at most 6 characters
// below 100 days.
func Span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Second:
		d = d.Round(time.Millisecond)
	case d < time.Minute:
		d = d.Round(100 * time.Millisecond)
	case d < time.Hour:
		d = d.Round(time.Second)
	case d < 2*day:
		d = d.Round(time.Minute)
	default:
		d = d.Truncate(day)
	}
	if d == 0 {
		return "0s"
	}
	return cli.FormatDuration(d)
}
