package main

import (
	"context"
	"fmt"
	"time"
)

// workerProcesses is how many processes run tasks. More workers share them.
const workerProcesses = 3

// callSystem is a system for tasks whose client waits for the result.
type callSystem struct {
	name           string
	start          starter
	client, worker string // keys of ways and crafts
}

// callLoad is one column of the table of calls.
type callLoad struct {
	column
	inFlight, size, workers int
}

// The rows and columns that the README uses too.
const submitName, requestName = "Reparto, `Submit`", "NATS, `Request`"

var oneCall, manyCalls = column{"one call, p50", duration}, column{"1,024 in flight", count}

func callsTable(z scale) table {
	loads := []callLoad{
		{oneCall, 1, 9, 3},
		{column{"64 in flight", count}, 64, 9, 3},
		{manyCalls, 1024, 9, 3},
		{column{"1,024, to 999 workers", count}, 1024, 9, z.count(333) * workerProcesses},
		{column{"16 of 1 MiB", count}, 16, 1 << 20, 3},
	}
	t := table{name: "calls", head: "system"}
	for _, l := range loads {
		t.columns = append(t.columns, l.column)
	}
	for _, c := range []callSystem{
		{submitName, (*stage).balancer, "sdk", "sdk"},
		{requestName, natsServer(""), "nats-blocking", "nats"},
		{"Reparto, callback (`SubmitFunc`)", (*stage).balancer, "sdk-func", "sdk"},
		{"NATS, callback", natsServer(""), "nats-async", "nats"},
		{"gearmand, callback", (*stage).gearmand, "gearman", "gearman"},
		{"Reparto, unary gRPC without an SDK", (*stage).balancer, "unary", "sdk"},
	} {
		r := row{name: c.name, compared: c.name == submitName}
		for _, l := range loads {
			r.trials = append(r.trials, c.trial(l, z))
		}
		t.rows = append(t.rows, r)
	}
	return t
}

func (c callSystem) trial(l callLoad, z scale) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		if err := c.start(s, ctx); err != nil {
			return nil, err
		}
		if _, err := s.hire(self, config{Kind: c.worker, Workers: l.workers / workerProcesses}); err != nil {
			return nil, err
		}
		client, err := s.play(self, config{
			Role: "client", Kind: c.client, Address: s.addresses[0], Size: l.size, InFlight: l.inFlight,
			Warmup: z.time(200 * time.Millisecond), Window: z.time(700 * time.Millisecond),
		})
		if err != nil {
			return nil, err
		}
		var r report
		switch err := client.expect("report", &r); {
		case err != nil:
			return nil, err
		case r.Lost > 0 || r.Tasks == 0:
			return nil, fmt.Errorf("%s: %d tasks were done, and %d lost", l.title, r.Tasks, r.Lost)
		case l.inFlight == 1:
			return cells{l.title: r.P50}, nil
		}
		return cells{l.title: r.Rate}, nil
	}
}
