package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// pick returns the results of a row at a point, in the order of the rounds.
func pick(results []result, row, point string) (picked []result) {
	for _, r := range results {
		if r.Row == row && r.Point == point {
			picked = append(picked, r)
		}
	}
	return picked
}

func values(of []result, value func(result) float64) (v []float64) {
	for _, r := range of {
		v = append(v, value(r))
	}
	return v
}

func medianOf(of []result, value func(result) float64) float64 { return median(values(of, value)) }

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[len(v)/2] + v[(len(v)-1)/2]) / 2
}

// ratio returns the median of the ratios to the base within each round, with the lowest
// and highest. It returns "" if there is no common round.
func ratio(of, base []result, value func(result) float64) string {
	var ratios []float64
	for _, r := range of {
		for _, b := range base {
			if b.Round == r.Round && value(b) > 0 {
				ratios = append(ratios, value(r)/value(b))
			}
		}
	}
	if len(ratios) == 0 {
		return ""
	}
	return spreadOf(ratios, func(v float64) string { return fmt.Sprintf("%.2f", v) })
}

// spreadOf formats the median, and the lowest and highest value if they differ.
func spreadOf(v []float64, write func(float64) string) string {
	low, high := write(slices.Min(v)), write(slices.Max(v))
	if low == high {
		return low
	}
	return fmt.Sprintf("%s (%s to %s)", write(median(v)), low, high)
}

// count formats a number with three significant digits and with commas.
func count(v float64) string {
	if v > 0 && v < 10 {
		return strconv.FormatFloat(v, 'g', 2, 64)
	}
	if v >= 1000 {
		unit := math.Pow10(int(math.Log10(v)) - 2)
		v = math.Round(v/unit) * unit
	}
	text := strconv.FormatFloat(math.Round(v), 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// duration formats microseconds with at least two significant digits.
func duration(us float64) string {
	switch {
	case us == 0: // there was no task
		return "–"
	case us < 1000:
		return fmt.Sprintf("%.0f µs", us)
	case us < 10_000:
		return fmt.Sprintf("%.1f ms", us/1000)
	case us < 10_000_000:
		return fmt.Sprintf("%.0f ms", us/1000)
	}
	return fmt.Sprintf("%.0f s", us/1e6)
}
