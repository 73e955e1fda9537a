package main

import (
	"context"
	"fmt"
)

// outputOrder is the configuration of drivers/output.mjs.
type outputOrder struct {
	Role     string
	Address  string // where the tasks are enqueued and run
	ReaderAt string // where their output is read
	Tasks    int
	Items    int // of each task, which sends 50 a second
}

var outputColumns = []column{{"items delivered", count}, {"p50", duration}, {"p99", duration}}

// outputTable compares the streamed output of many tasks with BullMQ's progress events.
func outputTable(z scale) table {
	light := outputOrder{Tasks: z.count(200), Items: z.count(150)}
	heavy := outputOrder{Tasks: z.count(1000), Items: z.count(150)}
	return table{name: "output", head: "tasks | system", columns: outputColumns, rows: []row{
		light.row("200 | Reparto", (*stage).balancer, "sdk"),
		light.row("200 | BullMQ, progress events", (*stage).redis, "bull"),
		heavy.row("1,000 | Reparto", (*stage).balancer, "sdk"),
		heavy.row("1,000 | BullMQ, progress events", (*stage).redis, "bull"),
	}}
}

// delayTable has the delay of one task's output in a system that is otherwise idle.
func delayTable(z scale) table {
	load := outputOrder{Tasks: 1, Items: z.count(100)}
	return table{name: "delay", head: "system", columns: outputColumns, rows: []row{
		load.row("Reparto", (*stage).balancer, "sdk"),
		load.row("Reparto on PostgreSQL, read at the task's balancer", cluster(1), "sdk"),
		load.row("Reparto on PostgreSQL, read at another balancer", cluster(2), "sdk"),
		load.row("BullMQ, progress events", (*stage).redis, "bull"),
	}}
}

// row runs the tasks at the first server of a system, and reads their output at the last.
func (o outputOrder) row(name string, start starter, kind string) row {
	return row{name: name, trials: []trial{func(ctx context.Context, s *stage) (cells, error) {
		if err := start(s, ctx); err != nil {
			return nil, err
		}
		o.Address, o.ReaderAt = s.addresses[0], s.addresses[len(s.addresses)-1]
		return s.stream(kind, o)
	}}}
}

// stream lets the handlers begin to send once the reader has had an item of each.
func (s *stage) stream(kind string, o outputOrder) (measured cells, err error) {
	o.Role = kind + "Worker"
	worker, err := s.play(node("output.mjs"), o)
	if err != nil {
		return nil, err
	}
	o.Role = kind + "Reader"
	reader, err := s.play(node("output.mjs"), o)
	if err != nil {
		return nil, err
	}
	if err := reader.expect("ready", nil); err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintln(worker.in, "go"); err != nil {
		return nil, err
	}
	err = reader.expect("cells", &measured)
	return measured, err
}
