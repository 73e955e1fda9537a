package sim

import (
	"cmp"
	"slices"
	"time"
)

func (s span) length() time.Duration { return s.to - s.from }

// spans is a set of moments. Its elements may overlap, and be in any order.
type spans []span

// merged returns the same set as elements that are apart, and in order.
func (all spans) merged() (apart spans) {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range sorted {
		last := len(apart) - 1
		switch {
		case s.length() <= 0:
		case last >= 0 && s.from <= apart[last].to:
			apart[last].to = max(apart[last].to, s.to)
		default:
			apart = append(apart, s)
		}
	}
	return apart
}

// without returns the moments that are in none of the others.
func (all spans) without(others spans) (left spans) {
	others = others.merged()
	for _, s := range all.merged() {
		for _, o := range others {
			if o.to <= s.from || o.from >= s.to {
				continue
			}
			if o.from > s.from {
				left = append(left, span{s.from, o.from})
			}
			s.from = o.to
		}
		if s.length() > 0 {
			left = append(left, s)
		}
	}
	return left
}

// within returns the moments that are also in one of the others.
func (all spans) within(others spans) spans { return all.without(spans{always}.without(others)) }

// atLeast returns the moments that are in n or more elements.
func (all spans) atLeast(n int) (crowded spans) {
	type edge struct {
		at   moment
		step int
	}
	var edges []edge
	for _, s := range all {
		edges = append(edges, edge{s.from, 1}, edge{s.to, -1})
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Or(cmp.Compare(a.at, b.at), a.step-b.step) })
	depth := 0
	for i, e := range edges {
		depth += e.step
		if depth >= n && i+1 < len(edges) {
			crowded = append(crowded, span{e.at, edges[i+1].at})
		}
	}
	return crowded.merged()
}

// longest returns the longest element; the zero span if there is none.
func (all spans) longest() (found span) {
	for _, s := range all {
		if s.length() > found.length() {
			found = s
		}
	}
	return found
}
