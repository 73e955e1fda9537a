package measure

import "time"

// Rate counts the events of the last minute, in steps of ten seconds.
type Rate struct {
	since time.Time // of the first event
	step  int64     // the step that buckets[step%rateSteps] counts

	buckets [rateSteps]int32
}

const (
	stepSeconds = 10
	rateSteps   = 7 // six full steps and the current one
)

// Add counts an event.
func (r *Rate) Add(now time.Time) {
	if r.since.IsZero() {
		r.since = now
	}
	advance(&r.buckets, &r.step, now)
	r.buckets[r.step%rateSteps]++
}

// advance moves step to the present, and empties the buckets of the steps that have begun meanwhile.
func advance[Bucket any](buckets *[rateSteps]Bucket, step *int64, now time.Time) {
	present := now.Unix() / stepSeconds
	for i := max(*step+1, present-rateSteps+1); i <= present; i++ {
		var empty Bucket
		buckets[i%rateSteps] = empty
	}
	*step = max(*step, present)
}

// PerSecond returns the mean rate of the last 60 to 70 seconds, or since the first
// event if that is less.
func (r *Rate) PerSecond(now time.Time) float64 {
	if r.since.IsZero() {
		return 0
	}
	advance(&r.buckets, &r.step, now)
	n := 0
	for _, b := range r.buckets {
		n += int(b)
	}
	return float64(n) / rateWindow(now, r.since).Seconds()
}

// rateWindow returns the time that the buckets cover, if the first event was at since.
func rateWindow(now, since time.Time) time.Duration {
	window := time.Duration(now.Unix()%stepSeconds)*time.Second + time.Duration(now.Nanosecond()) +
		(rateSteps-1)*stepSeconds*time.Second
	return max(min(window, now.Sub(since)), time.Second)
}
