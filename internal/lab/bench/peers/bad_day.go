package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// The load of a bad day. The scale changes only dayLength, since HAProxy and the balancer have times of their own.
const (
	poolSize   = 4
	callTime   = 2 * time.Second  // at a healthy worker, which runs one call at a time
	callerWait = 15 * time.Second // after which a caller hangs up
	dayLength  = 3 * time.Minute  // for which calls arrive
	slowdown   = 4                // of a worker with isSlow
)

// fault is what is wrong with one worker of a pool.
type fault int

const (
	noFault fault = iota
	failsAtOnce
	hangs   // its handler never returns
	freezes // its process stops, and its connections stay open
	isSlow
)

// day is a scenario of the table.
type day struct {
	name  string
	load  float64 // as a share of what a healthy pool can finish
	fault fault
	// onlyHangsUp says that the callers don't send their timeout.
	onlyHangsUp bool
	// caches says that the calls have keys, and that the row counts cache hits; see bad_day_caches.go.
	caches bool
}

const brokenWorkerDay = "one worker fails at once"

var days = []day{
	{name: "none", load: 0.6},
	{name: "twice the capacity", load: 2},
	{name: "1.2 times the capacity", load: 1.2},
	{name: brokenWorkerDay, load: 0.6, fault: failsAtOnce},
	{name: "one hangs", load: 0.6, fault: hangs},
	{name: "one freezes", load: 0.6, fault: freezes},
	{name: "one is four times slower", load: 0.6, fault: isSlow},
}

var daysWithRightSlots = slices.Concat(days, []day{
	{name: "twice the capacity; callers only hang up", load: 2, onlyHangsUp: true},
})

// What a row says about the slots of its workers.
const rightSlots, defaultSlots, spareSlotsName = "right", "default", "spare"

// poolStarter starts a balancer with its workers, and returns the URL for calls. It reads Slots, Fault and Caches.
type poolStarter func(context.Context, *stage, config) (url string, err error)

// poolSystem is a column of the table.
type poolSystem struct {
	title string
	start poolStarter
}

// The titles of the columns that the rows for caches or the README use too.
const (
	plainReparto       = "Reparto"
	recommendedReparto = "Reparto, recommended"
	retryingReparto    = "Reparto, recommended and retries"
	plainHAProxy       = "HAProxy, `leastconn`"
	tunedHAProxy       = "HAProxy, tuned"
)

var (
	possibleCalls = column{"possible", count}
	poolSystems   = []poolSystem{
		{plainReparto, repartoPool(defaultSettings)},
		{"Reparto, `refuse`", repartoPool(withLimits(defaultSettings, "--max-running", admittedCalls, "--on-limit", "refuse"))},
		{recommendedReparto, repartoPool(recommendedSettings)},
		{retryingReparto, withRetries(repartoPool(recommendedSettings))},
		{plainHAProxy, haproxyPool("")},
		{tunedHAProxy, haproxyPool(haproxyTuning)},
	}
)

// badDayTable has the share of calls that succeed under overload and beside a broken worker, or that find their cache.
func badDayTable(z scale) table {
	length := z.time(dayLength)
	t := table{
		name: "bad-day", head: "slots | trouble", columns: []column{possibleCalls},
		waits: length + callerWait,
	}
	for _, system := range poolSystems {
		t.columns = append(t.columns, column{system.title, percent})
	}
	for _, d := range daysWithRightSlots {
		t.rows = append(t.rows, d.row(rightSlots, 1, length, poolSystems))
	}
	for _, d := range days {
		t.rows = append(t.rows, d.row(defaultSlots, 0, length, poolSystems))
	}
	t.rows = append(t.rows, cacheRows(length)...)
	return t
}

func (d day) rowName(slotsName string) string { return slotsName + " | " + d.name }

// row has a trial for each system. The number of the round seeds the arrivals, so all systems get the same ones.
func (d day) row(slotsName string, slots int, length time.Duration, systems []poolSystem) row {
	r := row{name: d.rowName(slotsName)}
	for _, system := range systems {
		var round uint64
		r.trials = append(r.trials, func(ctx context.Context, s *stage) (cells, error) {
			round++
			url, err := system.start(ctx, s, config{Slots: slots, Fault: d.fault, Caches: d.caches})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", system.title, err)
			}
			measure := d.measureSuccesses
			if d.caches {
				measure = d.measureHits
			}
			measured, err := measure(ctx, url, d.arrivals(round, length), system.title)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", system.title, err)
			}
			return measured, nil
		})
	}
	return r
}

func (d day) measureSuccesses(ctx context.Context, url string, arrivals []time.Duration, title string) (cells, error) {
	good, err := countSuccesses(ctx, arrivals, d.postTo(url))
	most := float64(d.possible(arrivals))
	return cells{possibleCalls.title: most, title: float64(good) / most}, err
}
