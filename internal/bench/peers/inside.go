package main

import (
	"context"
	"fmt"
	"strconv"
)

// insideTable measures job queues within one process. That is a program of its own, because importing the embedded
// balancer would change the clients and workers of the other tables.
func insideTable(z scale) table {
	inside := func(name, system string) row {
		return row{name: name, trials: []trial{func(ctx context.Context, s *stage) (cells, error) {
			if err := s.postgres(ctx); err != nil {
				return nil, err
			}
			p, err := speaking(s.dir, nil, cached("application"), "-system", system, "-database", s.databaseURL(),
				"-jobs", strconv.Itoa(z.count(10_000)), "-lone", strconv.Itoa(z.count(40)))
			if err != nil {
				return nil, err
			}
			s.onEnd(p.end)
			var measured cells
			err = p.expect("cells", &measured)
			return measured, err
		}}}
	}
	megabytes := func(bytes float64) string { return fmt.Sprintf("%.0f MB", bytes/1e6) }
	return table{
		name: "inside", head: "system",
		columns: []column{
			{"jobs a second", count}, {"commit to handler", duration}, {"start", duration}, {"idle memory", megabytes},
		},
		rows: []row{inside("Reparto", "reparto"), inside("River", "river")},
	}
}
