package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[len(v)/2] + v[(len(v)-1)/2]) / 2
}

// quotients divides two lists of equal length, pair by pair.
func quotients(dividends, divisors []float64) []float64 {
	q := make([]float64, len(dividends))
	for i := range q {
		q[i] = dividends[i] / divisors[i]
	}
	return q
}

// percentile returns the least time that p percent of the times do not exceed, in microseconds.
func percentile(times []time.Duration, p int) float64 {
	sorted := slices.Sorted(slices.Values(times))
	rank := (len(sorted)*p + 99) / 100
	return float64(sorted[rank-1].Microseconds())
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

// shareOrCount formats a share with two decimals. No share reaches 20, so a larger number is a rate.
func shareOrCount(v float64) string {
	if v >= 20 {
		return count(v)
	}
	return fmt.Sprintf("%.2f", v)
}

// duration formats microseconds with at least two significant digits.
func duration(us float64) string {
	switch {
	case us == 0: // there was no task
		return "–"
	case us < 10:
		return fmt.Sprintf("%.1f µs", us)
	case us < 1000:
		return fmt.Sprintf("%.0f µs", us)
	case us < 10_000:
		return fmt.Sprintf("%.1f ms", us/1000)
	case us < 10_000_000:
		return fmt.Sprintf("%.0f ms", us/1000)
	}
	return fmt.Sprintf("%.0f s", us/1e6)
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }

func kilobytes(bytes float64) string { return fmt.Sprintf("%.1f kB", bytes/1000) }
