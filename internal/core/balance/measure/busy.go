package measure

import "time"

// busyTime sums the time for which answered attempts held their slots, in the present minute and the
// one before. A look at one moment would miss quick tasks.
type busyTime struct {
	since             time.Time // the start of the present minute
	previous, present time.Duration
}

func (b *busyTime) add(now time.Time, took time.Duration) {
	elapsed := b.advance(now)
	b.present += max(min(took, elapsed), 1)
	b.previous += min(max(took-elapsed, 0), time.Minute)
}

// advance returns how much of the present minute has passed.
func (b *busyTime) advance(now time.Time) time.Duration {
	switch elapsed := now.Sub(b.since); {
	case elapsed < time.Minute:
		return max(elapsed, 0)
	case elapsed < 2*time.Minute:
		*b = busyTime{since: b.since.Add(time.Minute), previous: b.present}
		return elapsed - time.Minute
	}
	*b = busyTime{since: now}
	return 0
}

// slots returns how many slots were busy on average, rounded, but at least 1 if any was.
func (b *busyTime) slots(now time.Time) int {
	window := time.Minute + b.advance(now)
	busy := b.previous + b.present
	return int(max((busy+window/2)/window, min(busy, 1)))
}
