package measure

import "time"

// Share counts the events of the last minute, and those of them that were hits, in steps of ten seconds.
type Share struct {
	step    int64 // the step that buckets[step%rateSteps] counts
	buckets [rateSteps]struct{ hits, all int32 }
}

// Add counts an event.
func (s *Share) Add(now time.Time, isHit bool) {
	advance(&s.buckets, &s.step, now)
	bucket := &s.buckets[s.step%rateSteps]
	bucket.all++
	if isHit {
		bucket.hits++
	}
}

// Counts returns the counts of the last 60 to 70 seconds.
func (s *Share) Counts(now time.Time) (hits, all int) {
	advance(&s.buckets, &s.step, now)
	for _, bucket := range s.buckets {
		hits += int(bucket.hits)
		all += int(bucket.all)
	}
	return hits, all
}
