package measure

import (
	"time"

	"reparto/internal/core/balance/clock"
)

// trendStep is the least time between two samples of a Trend.
const trendStep = 10 * time.Second

// Trend finds out whether a queue keeps growing, from samples of its length.
type Trend struct {
	next    int64    // when the next sample is due, in clock.Nanos
	lengths [4]int32 // the latest last
	rising  bool
}

// Note takes a sample if one is due. It returns by how much the queue has grown since the oldest sample, or 0 unless it
// keeps growing. That begins when three samples in a row were longer than the one before, which a single batch does
// not cause. It ends when the queue is no longer than at the oldest sample.
func (t *Trend) Note(now time.Time, length int) (growth int) {
	if clock.Nanos(now) >= t.next {
		t.next = clock.Nanos(now.Add(trendStep))
		l := &t.lengths
		*l = [...]int32{l[1], l[2], l[3], int32(length)}
		t.rising = t.rising || l[0] < l[1] && l[1] < l[2] && l[2] < l[3]
	}
	growth = length - int(t.lengths[0])
	t.rising = t.rising && growth > 0
	if !t.rising {
		return 0
	}
	return growth
}
