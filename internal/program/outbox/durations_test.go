//go:build unix

package outbox

import (
	"testing"
	"time"

	"reparto/internal/cli"
)

const day = 24 * time.Hour

// typedDurations has what people mean by a text; 0: that is unclear, and the statement fails.
var typedDurations = map[string]time.Duration{
	"1h30": 90 * time.Minute, "1 hour 30": 90 * time.Minute, "2H15": 135 * time.Minute, "1d2h30": day + 150*time.Minute,
	"1m30": 90 * time.Second, "1d12": 36 * time.Hour, "1w2": 9 * day,
	"1,5h": 90 * time.Minute, "0,5 days": 12 * time.Hour, "2,25h": 135 * time.Minute, "0,250s": 250 * time.Millisecond,
	"10,000s": 10_000 * time.Second, "1,500ms": 1500 * time.Millisecond, "1 000 000 ms": 1000 * time.Second,
	"3_600s": time.Hour, "1,000.5s": 1000500 * time.Millisecond,
	"1-2h": 0, "1 2h": 0, "1 year 6": 0,

	"1h30m": 90 * time.Minute, "1h 30m 15s": 5415 * time.Second, "1.5h": 90 * time.Minute, "1:30": 90 * time.Minute,
	"1 day, 2:03:04": day + 7384*time.Second, "1 day, 2 hours": 26 * time.Hour, "1h,30m": 90 * time.Minute,
	"1 2:00:00": 26 * time.Hour, "1s 500ms": 1500 * time.Millisecond, "1m 100s": 160 * time.Second,
	"PT1H30M": 90 * time.Minute, "@ 1 hour 30 mins": 90 * time.Minute, "1h -30m": 30 * time.Minute,
}

func TestEnqueue_TypedDuration_IsReadAsMeantAfterAnUpgrade(t *testing.T) {
	s := emptyShop(t)
	s.exec(earlierSchema(t, 3))
	s.enqueue("f", `{"task_id":"old"}`)
	read := func(text string) time.Duration {
		var seconds float64
		query := "SELECT coalesce(reparto_outbox.seconds($1), 0)::float8"
		must(0, s.db.QueryRow(t.Context(), query, text).Scan(&seconds))(t)
		return time.Duration(seconds * float64(time.Second))
	}
	command(t, cli.OK, "from version 3 to 8", "install", s.url)
	s.leaves("old")
	for text, want := range typedDurations {
		if got := read(text); got != want {
			t.Errorf("%q is read as %v, want %v", text, got, want)
		}
	}
}
