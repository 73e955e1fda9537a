package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
)

// maxAgeSteps limits how many tasks of one queue longestWait examines.
const maxAgeSteps = 100

// longestWait returns how long a task has been in the queue at most. Earlier attempts and waits don't count.
func (s *fairQueue) longestWait(now time.Time) (longest time.Duration) {
	for _, k := range s.activeKeys {
		longest = max(longest, k.longestWait(now))
	}
	return longest
}

func (k *keyQueue) longestWait(now time.Time) (longest time.Duration) {
	for _, q := range k.each {
		for e, steps := q.head, 0; e != nil && steps < maxAgeSteps; e, steps = e.next, steps+1 {
			longest = max(longest, now.Sub(clock.Later(e.accepted, e.due)))
			if !e.hasRunPlace() { // a task with one may have passed others that have waited longer
				break
			}
		}
	}
	for _, l := range k.lanes() {
		longest = max(longest, l.longestWait(now))
	}
	return longest
}

func (l *lane) longestWait(now time.Time) (longest time.Duration) {
	for i := range l.queues {
		if e := l.queues[i].head; e != nil {
			longest = max(longest, now.Sub(clock.Later(e.accepted, e.due)))
		}
	}
	return longest
}
