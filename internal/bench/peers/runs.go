package main

import (
	"context"
	"time"
)

// runLoad is one column of the table of runs.
type runLoad struct {
	title    string
	Callers  int
	Children int // of each run; 0: it has steps instead
}

// runOrder is the configuration of drivers/runs/main.mjs.
type runOrder struct {
	runLoad
	Driver    string
	Addresses []string
	WindowMs  int64 // how long new runs begin
	LimitMs   int64 // after this time, unfinished runs count by the share that they have done
}

// runsTable compares steps and children with engines for durable execution.
func runsTable(z scale) table {
	loads := []runLoad{
		{"runs, 1 at a time", 1, 0},
		{"runs, 1,000 at a time", z.count(1000), 0},
		{"children, 1,000 of one parent", 1, z.count(1000)},
	}
	t := table{name: "runs", head: "system | syncs"}
	for _, l := range loads {
		t.columns = append(t.columns, column{l.title, count})
	}
	for _, e := range engines {
		r := row{name: e.name + " | " + e.syncing}
		for _, l := range loads {
			r.trials = append(r.trials, e.trial(l, z.time(1500*time.Millisecond).Milliseconds()))
		}
		t.rows = append(t.rows, r)
	}
	return t
}

func (e engine) trial(l runLoad, windowMs int64) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		if err := e.start(s, ctx); err != nil {
			return nil, err
		}
		p, err := s.play(node("runs/main.mjs"), runOrder{l, e.driver, s.addresses, windowMs, 10 * windowMs})
		if err != nil {
			return nil, err
		}
		var rate float64
		err = p.expect("rate", &rate)
		return cells{l.title: rate}, err
	}
}
