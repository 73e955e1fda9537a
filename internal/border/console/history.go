package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// sampleTime is the time between two samples.
const sampleTime = 5 * time.Second

// timeRange is a time that charts can show; it is an index of timeRanges.
type timeRange int

const (
	lastTenMinutes timeRange = iota
	lastHour
	lastDay
)

// timeRanges has the name of each range in an address and in words, and the time that it and each of
// its points cover.
var timeRanges = [...]struct {
	name, words string
	whole, step time.Duration
}{
	lastTenMinutes: {"10m", "10 min", 10 * time.Minute, sampleTime},
	lastHour:       {"1h", "1 h", time.Hour, time.Minute},
	lastDay:        {"24h", "24 h", 24 * time.Hour, 15 * time.Minute},
}

// Sample has a balancer's numbers at one moment.
type Sample struct {
	// All has the sums over all functions, and their longest durations.
	All Reading
	// Functions is sorted by name.
	Functions []Reading
	// Partial means that functions after the last one may be missing.
	Partial bool
}

// Reading has the numbers of a function.
type Reading struct {
	Function string
	// Counters of tasks, and of attempts after the first. They may start again from 0. Failed and Expired lack the
	// children for which a parent answers.
	Submitted, Finished, Failed, Expired, Retried int64
	// Counters of the tasks among Failed and Expired that were retried by hand, perhaps at another balancer.
	RevivedFailed, RevivedExpired int64
	Calls                         CallCounts
	// Present numbers of tasks.
	Queued, Running int
	// Recent 99th percentiles of the time to the assignment, and from then to the result.
	Wait, Run time.Duration
}

// CallCounts are counters of submitted tasks. They travel as JSON.
type CallCounts struct {
	// Failed and Expired are the calls among the tasks with these states.
	Failed, Expired int64 `json:",omitempty"`
	// WithError counts the accepted calls whose callers have got an error or a timeout, whatever their state.
	WithError int64 `json:",omitempty"`
	// Refused counts the calls that the balancer has refused, for a limit or for lack of a worker.
	Refused int64 `json:",omitempty"`
}

// plus adds the counts of o, multiplied by times.
func (c CallCounts) plus(o CallCounts, times int64) CallCounts {
	return CallCounts{
		Failed: c.Failed + times*o.Failed, Expired: c.Expired + times*o.Expired,
		WithError: c.WithError + times*o.WithError, Refused: c.Refused + times*o.Refused,
	}
}

// since returns r with the counts since an earlier reading.
func (r Reading) since(a Reading) Reading {
	tasksGoOn := r.Submitted >= a.Submitted && r.Finished >= a.Finished && r.Failed >= a.Failed && r.Expired >= a.Expired
	if tasksGoOn && r.Retried >= a.Retried && r.Calls.Refused >= a.Calls.Refused { // else the counters have started again
		r.Submitted, r.Finished, r.Failed = r.Submitted-a.Submitted, r.Finished-a.Finished, r.Failed-a.Failed
		r.Expired, r.Retried = r.Expired-a.Expired, r.Retried-a.Retried
		r.Calls = r.Calls.plus(a.Calls, -1)
		r.RevivedFailed = max(r.RevivedFailed-a.RevivedFailed, 0)
		r.RevivedExpired = max(r.RevivedExpired-a.RevivedExpired, 0)
	}
	return r
}

// plus adds up the counts of two readings, and takes the higher of their other numbers.
func (r Reading) plus(o Reading) Reading {
	return Reading{
		Function: cmp.Or(r.Function, o.Function), Submitted: r.Submitted + o.Submitted, Finished: r.Finished + o.Finished,
		Failed: r.Failed + o.Failed, Expired: r.Expired + o.Expired, Retried: r.Retried + o.Retried,
		RevivedFailed: r.RevivedFailed + o.RevivedFailed, RevivedExpired: r.RevivedExpired + o.RevivedExpired,
		Calls:  r.Calls.plus(o.Calls, 1),
		Queued: max(r.Queued, o.Queued), Running: max(r.Running, o.Running), Wait: max(r.Wait, o.Wait), Run: max(r.Run, o.Run),
	}
}

// find returns the reading of a function, or else the zero value.
func find(sorted []Reading, function string) Reading {
	if i, found := slices.BinarySearchFunc(sorted, function, func(r Reading, name string) int { return strings.Compare(r.Function, name) }); found {
		return sorted[i]
	}
	return Reading{}
}

// lastKnown returns the name up to which the sample has all functions.
func (s *Sample) lastKnown() string {
	switch {
	case !s.Partial:
		return "\xff"
	case len(s.Functions) == 0:
		return ""
	}
	return s.Functions[len(s.Functions)-1].Function
}

// period has what happened between two samples.
type period struct {
	from, to  time.Time
	all       Reading
	functions []Reading // sorted, without idle ones; never modified
	lastKnown string    // as in Sample
}

func (p *period) extend(next *period) {
	byName := make(map[string]Reading, len(p.functions))
	for _, r := range slices.Concat(p.functions, next.functions) {
		byName[r.Function] = byName[r.Function].plus(r)
	}
	sorted := slices.AppendSeq(make([]Reading, 0, len(byName)), maps.Values(byName))
	slices.SortFunc(sorted, func(a, b Reading) int { return strings.Compare(a.Function, b.Function) })
	*p = period{p.from, next.to, p.all.plus(next.all), sorted, min(p.lastKnown, next.lastKnown)}
}

// history holds the periods of each range, oldest first. The last one grows until it is a whole step.
type history struct {
	mu      sync.Mutex
	last    Sample
	lastAt  *time.Time // nil before the first sample
	periods [len(timeRanges)][]period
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
	before, from := h.last, h.lastAt
	if h.last, h.lastAt = s, &now; from == nil {
		return
	}
	p := period{from: *from, to: now, all: s.All.since(before.All), lastKnown: min(before.lastKnown(), s.lastKnown())}
	for _, r := range s.Functions {
		if r = r.since(find(before.Functions, r.Function)); r != (Reading{Function: r.Function}) && r.Function <= p.lastKnown {
			p.functions = append(p.functions, r)
		}
	}
	p.functions = slices.Clone(p.functions) // without spare capacity
	for i, r := range timeRanges {
		all := slices.DeleteFunc(h.periods[i], func(p period) bool { return now.Sub(p.to) > r.whole })
		if n := len(all) - 1; n >= 0 && all[n].to.Sub(all[n].from) < r.step-sampleTime/2 {
			all[n].extend(&p)
		} else {
			all = append(all, p)
		}
		h.periods[i] = all
	}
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

// point describes a period.
type point struct {
	age    time.Duration // at the last sample
	values [quantities]float64
}

// points returns the history of a function, or of all for "", oldest first.
func (h *history) points(function string, of timeRange) []point {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]point, 0, len(h.periods[of]))
	for i := range h.periods[of] {
		p := &h.periods[of][i]
		r := p.all
		if function > p.lastKnown {
			continue
		} else if function != "" {
			r = find(p.functions, function)
		}
		rate := func(n int64) float64 { return float64(n) / p.to.Sub(p.from).Seconds() }
		all = append(all, point{h.lastAt.Sub(p.to), [...]float64{
			inRate: rate(r.Submitted), outRate: rate(r.Finished), failureRate: rate(r.Failed - r.Calls.Failed + r.Calls.WithError),
			queuedTasks: float64(r.Queued), runningTasks: float64(r.Running), waitSeconds: r.Wait.Seconds(), runSeconds: r.Run.Seconds(),
		}})
	}
	return all
}

// tally counts what went wrong with a function's tasks. It travels as JSON. A retry by hand takes a failure back,
// perhaps that of another balancer, so Failed and Expired may be negative.
type tally struct {
	Failed, Expired, Retried int64      `json:",omitempty"`
	Calls                    CallCounts `json:",omitzero"`
}

func (t tally) plus(o tally) tally {
	return tally{t.Failed + o.Failed, t.Expired + o.Expired, t.Retried + o.Retried, t.Calls.plus(o.Calls, 1)}
}

// failedJobs returns the failed tasks that were no calls.
func (t tally) failedJobs() int64 { return t.Failed - t.Calls.Failed }

// tallies returns those of the last hour by function, and for "" those of all functions together.
func (h *history) tallies() map[string]tally {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]tally{}
	count := func(r *Reading) {
		if t := (tally{r.Failed - r.RevivedFailed, r.Expired - r.RevivedExpired, r.Retried, r.Calls}); t != (tally{}) {
			all[r.Function] = all[r.Function].plus(t)
		}
	}
	for _, p := range h.periods[lastHour] {
		count(&p.all)
		for i := range p.functions {
			count(&p.functions[i])
		}
	}
	return all
}
