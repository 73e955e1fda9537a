package main

import (
	"context"
	"fmt"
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
	hangs
	isSlow
)

// day is a scenario of the table.
type day struct {
	name  string
	load  float64 // as a share of what a healthy pool can finish
	fault fault
}

var days = []day{
	{"none", 0.6, noFault},
	{"twice the capacity", 2, noFault},
	{"1.2 times the capacity", 1.2, noFault},
	{"one worker fails at once", 0.6, failsAtOnce},
	{"one hangs", 0.6, hangs},
	{"one is four times slower", 0.6, isSlow},
}

// poolStarter starts a balancer with its workers, and returns the URL for calls. It reads Slots and Fault.
type poolStarter func(context.Context, *stage, config) (url string, err error)

var (
	possibleCalls = column{"possible", count}
	poolSystems   = []struct {
		title string
		start poolStarter
	}{
		{"Reparto", repartoPool(0)},
		{"Reparto, `refuse`", repartoPool(admittedCalls)},
		{"HAProxy, `leastconn`", haproxyPool("")},
		{"HAProxy, tuned", haproxyPool(haproxyTuning)},
	}
)

// badDayTable has the share of calls that succeed under overload, and beside a broken worker.
func badDayTable(z scale) table {
	length := z.time(dayLength)
	t := table{name: "bad-day", head: "slots | trouble", columns: []column{possibleCalls}, waits: length + callerWait}
	for _, system := range poolSystems {
		t.columns = append(t.columns, column{system.title, percent})
	}
	for _, d := range days {
		t.rows = append(t.rows, d.row("right", 1, length))
	}
	for _, d := range days {
		t.rows = append(t.rows, d.row("default", 0, length))
	}
	return t
}

// row has a trial for each system. The number of the round seeds the arrivals, so all systems get the same ones.
func (d day) row(slotsName string, slots int, length time.Duration) row {
	r := row{name: slotsName + " | " + d.name}
	for _, system := range poolSystems {
		var round uint64
		r.trials = append(r.trials, func(ctx context.Context, s *stage) (cells, error) {
			round++
			url, err := system.start(ctx, s, config{Slots: slots, Fault: d.fault})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", system.title, err)
			}
			arrivals := d.arrivals(round, length)
			good, err := countSuccesses(ctx, arrivals, postTo(url))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", system.title, err)
			}
			most := float64(d.possible(arrivals))
			return cells{possibleCalls.title: most, system.title: float64(good) / most}, nil
		})
	}
	return r
}
