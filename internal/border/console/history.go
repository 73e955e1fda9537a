package console

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// The charts cover historyTime, with a point for each sampleTime.
const (
	historyTime = 10 * time.Minute
	sampleTime  = 5 * time.Second
)

// Sample has a balancer's numbers at one moment.
type Sample struct {
	// All has the sums over all functions, and their longest durations.
	All Reading
	// Functions is sorted by name.
	Functions []Reading
	// Partial means that functions after the last one may be missing.
	Partial bool

	at time.Time
}

// Reading has the numbers of a function.
type Reading struct {
	Function string
	// Counters of tasks, which may start again from 0.
	Submitted, Finished, Failed int64
	// Present numbers of tasks.
	Queued, Running int
	// Workers is how many offer the function; 0 in Sample.All.
	Workers int
	// Recent 99th percentiles of the time to the assignment, and from then to the result.
	Wait, Run time.Duration
}

// of returns the numbers of a function, or of all for "". ok is false if they are unknown.
func (s *Sample) of(function string) (r Reading, ok bool) {
	if function == "" {
		return s.All, true
	}
	i, found := slices.BinarySearchFunc(s.Functions, function, func(r Reading, name string) int { return strings.Compare(r.Function, name) })
	if found {
		return s.Functions[i], true
	}
	return Reading{}, !s.Partial || i < len(s.Functions)
}

// history holds the samples of the last historyTime, oldest first.
type history struct {
	mu      sync.Mutex
	samples []Sample
}

// record takes samples until stop is closed.
func (h *history) record(sample func() Sample, stop <-chan struct{}) {
	for {
		h.add(time.Now(), sample())
		select {
		case <-time.After(sampleTime):
		case <-stop:
			return
		}
	}
}

func (h *history) add(now time.Time, s Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.at = now
	h.samples = append(slices.DeleteFunc(h.samples, func(s Sample) bool { return now.Sub(s.at) > historyTime+sampleTime }), s)
}

// quantity is the meaning of a line in a chart.
type quantity int

const (
	inRate quantity = iota // rates are per second
	outRate
	failureRate
	queuedTasks
	runningTasks
	waitSeconds
	runSeconds
	quantities
)

// point describes the time between two samples.
type point struct {
	age    time.Duration // at the last sample
	values [quantities]float64
}

// points returns the history of a function, or of all for "", oldest first.
func (h *history) points(function string) []point {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]point, 0, len(h.samples))
	for i := 1; i < len(h.samples); i++ {
		from, to := &h.samples[i-1], &h.samples[i]
		a, knownBefore := from.of(function)
		b, known := to.of(function)
		if !knownBefore || !known {
			continue
		}
		if b.Submitted < a.Submitted || b.Finished < a.Finished || b.Failed < a.Failed { // the counters have started again
			a = Reading{}
		}
		rate := func(n int64) float64 { return float64(n) / to.at.Sub(from.at).Seconds() }
		all = append(all, point{h.samples[len(h.samples)-1].at.Sub(to.at), [...]float64{
			inRate: rate(b.Submitted - a.Submitted), outRate: rate(b.Finished - a.Finished), failureRate: rate(b.Failed - a.Failed),
			queuedTasks: float64(b.Queued), runningTasks: float64(b.Running), waitSeconds: b.Wait.Seconds(), runSeconds: b.Run.Seconds(),
		}})
	}
	return all
}

// failuresPerSecond returns the mean of the last minute.
func failuresPerSecond(points []point) (mean float64) {
	const perMinute = int(time.Minute / sampleTime)
	for _, p := range points[max(0, len(points)-perMinute):] {
		mean += p.values[failureRate] / float64(perMinute)
	}
	return mean
}
