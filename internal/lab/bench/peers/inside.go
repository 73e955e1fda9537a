package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"

	"reparto/internal/test/testkit/servers"
)

// insideTable measures job queues within one process. Those are programs of their own, because importing the embedded
// balancer would change the clients and workers of the other tables.
func insideTable(z scale) table {
	inside := func(name, program string) row {
		return row{name: name, trials: []trial{
			insideTrial(program, (*stage).postgres, "transactional", z.count(10_000)),
			insideTrial(program, (*stage).postgres, "plain", z.count(20_000)),
			insideTrial(program, (*stage).postgres, "delay", z.count(40)),
			insideTrial(program, (*stage).countingPostgres, "idle", z.count(10)),
		}}
	}
	megabytes := func(bytes float64) string { return fmt.Sprintf("%.0f MB", bytes/1e6) }
	whole := func(n float64) string { return fmt.Sprintf("%.0f", n) }
	return table{
		name: "inside", head: "system",
		columns: []column{
			{"jobs a second", count}, {"without a transaction", count},
			{"commit to handler", duration}, {"start", duration},
			{"idle memory", megabytes}, {"idle connections", whole}, {"idle statements a second", whole},
		},
		rows: []row{inside("Reparto", "reparto"), inside("River", "river")},
	}
}

func insideTrial(program string, database starter, measurement string, n int) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		if err := database(s, ctx); err != nil {
			return nil, err
		}
		p, err := speaking(s.dir, nil, filepath.Join(cached("applications"), program),
			"-database", s.databaseURL(), "-measure", measurement, "-n", strconv.Itoa(n))
		if err != nil {
			return nil, err
		}
		s.onEnd(p.end)
		var measured cells
		err = p.expect("cells", &measured)
		return measured, err
	}
}

// countingPostgres starts a server that counts statements, which would slow down the other trials.
func (s *stage) countingPostgres(context.Context) (err error) {
	s.database, err = servers.StartCountingPostgres()
	if err == nil {
		s.onEnd(func() { _ = s.database.Close() })
	}
	return err
}
