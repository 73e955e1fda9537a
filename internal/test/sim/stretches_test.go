package sim

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// Retries by hand divide the history of a task into stretches. Most promises hold within each, so a retry
// excuses only the cases that reach across it.

// A revival is a retry that a balancer has begun to store.
type revival struct {
	span         // from the operator's call to the end of the write
	after   int  // the number of the last attempt before it
	rewinds bool // it may have been a retry from a name
}

// revivals returns those of a task, in their order. After a write that is not sure, one retry may have several.
func (h *history) revivals(s *story) (all []revival) {
	var ended *version // the outcome that the store may have
	for _, v := range h.versionsOf(s.id) {
		if v.state == task.None {
			continue
		}
		changes := ended != nil && !v.finished.Equal(ended.finished)
		if changes && h.may(retries, s, span{0, v.to}) {
			all = append(all, revival{
				span:    span{h.retryBegan(s, span{ended.from, v.from}), v.to},
				after:   ended.lastAttempt().Number,
				rewinds: len(s.rewinds) > 0 && s.rewinds[0].at < v.to,
			})
		}
		if v.state.Terminal() {
			ended = v
		} else if v.sure {
			ended = nil
		}
	}
	return all
}

// retryBegan returns the first moment of a span at which a task may have been retried.
func (h *history) retryBegan(s *story, within span) moment {
	for _, a := range h.actions {
		if slices.Contains(retries, a.kind) && a.overlaps(within) && a.reaches(s) {
			return max(a.from, within.from)
		}
	}
	return within.from // by its parent
}

// oneStretch reports whether a task was stored once, and not retried by hand within a span.
func (f *findings) oneStretch(s *story, within span) bool {
	divides := func(r revival) bool { return r.overlaps(within) }
	return f.storedOnce(s) && !slices.ContainsFunc(f.history.revivals(s), divides)
}

// firstStretch reports whether a task still was as its caller had sent it at a moment.
func (f *findings) firstStretch(s *story, at moment) bool { return f.oneStretch(s, span{0, at}) }

// lastStretch reports whether a task was not retried from a moment on, so that its next outcome is its last.
func (f *findings) lastStretch(s *story, at moment) bool { return f.oneStretch(s, span{at, never}) }

// keepsNames is oneStretch, but only a retry from a name counts.
func (f *findings) keepsNames(s *story, within span) bool {
	forgets := func(r revival) bool { return r.rewinds && r.overlaps(within) }
	return f.storedOnce(s) && !slices.ContainsFunc(f.history.revivals(s), forgets)
}

// A stretch is known by how many revivals precede it, and how many of these may have forgotten names.
type stretch struct{ retries, rewinds int }

// afterAllAttempts is a number that no attempt reaches.
const afterAllAttempts = 1 << 30

func (h *history) stretchOf(s *story, attempt int) (found stretch) {
	for _, r := range h.revivals(s) {
		if r.after >= attempt {
			continue
		}
		found.retries++
		if r.rewinds {
			found.rewinds++
		}
	}
	return found
}

// outcomeOfStretch returns the latest sight of the outcome with which the stretch around a span has ended.
func (f *findings) outcomeOfStretch(s *story, around span) (_ sight, seen bool) {
	for _, v := range slices.Backward(s.sights) {
		if v.ended() && f.oneStretch(s, span{min(around.from, v.from), max(around.to, v.to)}) {
			return v, true
		}
	}
	return sight{}, false
}

// around returns the moments that a time of a balancer may stand for. The history moves the events of one instant
// apart, so a retry may have a later moment than the outcome that it has caused.
func (p *plan) around(at moment) span {
	const instant = 100 * time.Microsecond
	return span{at - p.Skew, at + p.Skew + instant}
}

func TestAround_EventsOfOneInstant_AreAllWithin(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newHistory()
		for range 1000 {
			h.now()
		}
		around := (&plan{}).around(h.at(time.Now()))
		if last := h.now(); !around.has(last) || around.has(time.Millisecond) {
			t.Errorf("got %d, and the last event is at %d", around, last)
		}
	})
}
