package main

import (
	"fmt"
	"strings"
)

// summary returns a table with a line for each of the named rows. Each point has a column for
// the rate and one for the latency: the p50 with one task in flight, otherwise the p99. The
// memory is that at the last point.
func (p part) summary(names []string, results []result) grid {
	g := grid{head: []string{p.axis}}
	for _, at := range p.points {
		name, _ := at.latency()
		g.head = append(g.head, at.Label+": tasks/s", name)
	}
	g.head = append(g.head, "memory")
	for _, name := range names {
		line := []string{name}
		var of []result
		for _, at := range p.points {
			if of = pick(results, name, at.Label); len(of) == 0 {
				line = append(line, "", "")
				continue
			}
			_, latency := at.latency()
			line = append(line, rateWithRatio(results, name, p.base, at.Label), duration(medianOf(of, latency)))
		}
		g.body = append(g.body, append(line, peakMemory(of)))
	}
	return g
}

// latency returns the quantile that a summary shows at this point.
func (p point) latency() (name string, value func(result) float64) {
	if p.InFlight == 1 {
		return "p50", func(r result) float64 { return r.P50 }
	}
	return "p99", func(r result) float64 { return r.P99 }
}

func rateOf(r result) float64 { return r.Rate }

// medianRatio returns the ratio of the rates without its range, or "" if there is no common round.
func medianRatio(of, base []result) string {
	middle, _, _ := strings.Cut(ratio(of, base, rateOf), " ")
	return middle
}

// peakMemory returns the broker's largest resident memory, or "" if there is no result.
func peakMemory(of []result) string {
	if len(of) == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f MiB", medianOf(of, func(r result) float64 { return float64(r.BrokerPeak) / (1 << 20) }))
}

// losses returns a sentence about the tasks that were lost or failed, in all rounds together.
func losses(names []string, results []result) string {
	var list []string
	for _, name := range names {
		var n uint64
		for _, r := range results {
			if r.Row == name {
				n += r.Lost + r.Failed
			}
		}
		if n > 0 {
			list = append(list, fmt.Sprintf("%d with %s", n, name))
		}
	}
	if len(list) == 0 {
		return "No task was lost."
	}
	return "Lost or failed tasks: " + strings.Join(list, "; ") + "."
}
