package console

import (
	"cmp"
	"slices"
	"time"

	"reparto/internal/wire/runs"
)

// Limits of the waits that an axis shortens.
const (
	shortestGap = 2 * time.Second
	// gapWidth is the width of one, and allGapsWidth that of all together, in percent.
	gapWidth     = 7.0
	allGapsWidth = 42.0
)

// stretch is a part of a run, as times since its start.
type stretch struct{ from, to time.Duration }

func (s stretch) length() time.Duration { return s.to - s.from }

// axis places the times of a stretch on a width of 100. It may shorten the long times in which nothing ran.
type axis struct {
	stretch           // never empty
	gaps    []stretch // the shortened times, in order; together they are shorter than the stretch
	// gapWidth is the width of each gap, and scale that of a nanosecond outside them.
	gapWidth, scale float64
}

// newAxis returns an axis that shortens the long times between the given ones, if these take most of it.
func newAxis(shown stretch, work []stretch) *axis {
	a := &axis{stretch: shown, scale: 100 / float64(shown.length())}
	idle := idleTimes(shown, work)
	worked := shown.length() - totalLength(idle)
	gaps := slices.DeleteFunc(idle, func(s stretch) bool { return s.length() < max(shortestGap, worked/10) })
	rest := shown.length() - totalLength(gaps)
	if rest <= 0 || rest > shown.length()/3 {
		return a
	}
	a.gaps = gaps
	a.gapWidth = min(gapWidth, allGapsWidth/float64(len(gaps)))
	a.scale = (100 - a.gapWidth*float64(len(gaps))) / float64(rest)
	return a
}

// idleTimes returns the parts of shown that no work covers.
func idleTimes(shown stretch, work []stretch) (idle []stretch) {
	at := shown.from
	byStart := func(a, b stretch) int { return cmp.Compare(a.from, b.from) }
	for _, w := range append(slices.SortedFunc(slices.Values(work), byStart), stretch{shown.to, shown.to}) {
		if end := min(w.from, shown.to); end > at {
			idle = append(idle, stretch{at, end})
			at = end
		}
		at = max(at, w.to)
	}
	return idle
}

func totalLength(all []stretch) (total time.Duration) {
	for _, s := range all {
		total += s.length()
	}
	return total
}

// x returns the place of a time, from 0 to 100.
func (a *axis) x(t time.Duration) float64 {
	t = min(max(t, a.from), a.to)
	plain, inGaps := t-a.from, 0.0
	for _, g := range a.gaps {
		passed := min(max(t-g.from, 0), g.length())
		plain -= passed
		inGaps += float64(passed) / float64(g.length())
	}
	return float64(plain)*a.scale + inGaps*a.gapWidth
}

// at returns the time at a place; it is the inverse of x.
func (a *axis) at(x float64) time.Duration {
	from, to := a.from, a.to
	for to-from > 1 {
		if middle := from + (to-from)/2; a.x(middle) < x {
			from = middle
		} else {
			to = middle
		}
	}
	return to
}

// stretchOf returns a period as a part of the run that began at start. One that lasts ends now.
func stretchOf(p runs.Period, start, now time.Time) stretch {
	from := p.Start.Sub(start)
	return stretch{from, from + p.Length(now)}
}

// workOf returns the times in which the handlers of some rows ran.
func workOf(rows []*runs.Row, start, now time.Time) (work []stretch) {
	for _, r := range rows {
		for _, s := range r.Spans {
			if !s.Phase.Waits() && !s.Start.IsZero() && r.Kind != runs.StepsRow { // folded steps include sleeps
				work = append(work, stretchOf(s.Period, start, now))
			}
		}
		work = append(work, workOf(r.Rows, start, now)...)
	}
	return work
}
