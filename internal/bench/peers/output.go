package main

import (
	"context"
	"fmt"
)

// outputOrder is the configuration of drivers/output.mjs.
type outputOrder struct {
	Role, Address string
	Tasks         int
}

// outputTable compares streamed output with BullMQ's progress events.
func outputTable(z scale) table {
	of := func(start starter, kind string) []trial {
		return []trial{func(ctx context.Context, s *stage) (cells, error) {
			if err := start(s, ctx); err != nil {
				return nil, err
			}
			return s.stream(kind, z.count(1000))
		}}
	}
	return table{
		name: "output", head: "system", columns: []column{{"items delivered", count}, {"p50", duration}, {"p99", duration}},
		rows: []row{{"Reparto", of((*stage).balancer, "sdk")}, {"BullMQ, progress events", of((*stage).redis, "bull")}},
	}
}

// stream lets the handlers begin to send once the reader has had an item of each.
func (s *stage) stream(kind string, tasks int) (measured cells, err error) {
	worker, err := s.play(node("output.mjs"), outputOrder{kind + "Worker", s.addresses[0], tasks})
	if err != nil {
		return nil, err
	}
	reader, err := s.play(node("output.mjs"), outputOrder{kind + "Reader", s.addresses[0], tasks})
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
