package workertest

import (
	"slices"

	pb "reparto/gen/reparto/v1"
)

// stamp returns the end_us of something that happens now. It follows all earlier ones, and the sleeps that are over.
func (l *ledger) stamp() int64 {
	l.stamped = max(l.stamped, l.now.Microseconds()+1) + 1
	return l.stamped
}

// sleepEnd returns the end_us of a sleep, or 0 if it is not over.
func (l *ledger) sleepEnd(name string) int64 {
	if end, begun := l.sleeps[name]; begun && end <= l.now {
		return end.Microseconds() + 1
	}
	return 0
}

// endOf answers a poll for one wait.
func (l *ledger) endOf(w *pb.Suspend) int64 {
	if s := l.inbox.oldest(w); s != nil {
		return s.stamp
	}
	inputs, over := l.outcomes(w)
	if !over {
		return l.sleepEnd(w.GetSleepName())
	}
	var ends []int64
	for _, in := range inputs {
		ends = append(ends, in.GetEndUs())
	}
	if w.GetAny() {
		return slices.Min(ends)
	}
	return slices.Max(ends)
}
