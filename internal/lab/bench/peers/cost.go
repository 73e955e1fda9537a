package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/jackc/pgx/v5"
)

var (
	balancerTime = column{"balancer", duration}
	databaseTime = column{"PostgreSQL", duration}
	commits      = column{"commits", count}
	logBytes     = column{"log (WAL)", kilobytes}
	storedBytes  = column{"stored", kilobytes}
)

// costTable has what a durable task costs from its Enqueue to its outcome.
func costTable(z scale) table {
	of := func(store string, start starter, size, inFlight, tasks int) row {
		j := jobSystem{start: start, library: repartoGo, load: jobLoad{z.count(tasks), inFlight, 1, size}}
		return row{name: fmt.Sprintf("%s | %s B | %d", store, count(float64(size)), inFlight), trials: []trial{j.cost}}
	}
	return table{
		name: "cost", head: "store | payload | in flight", columns: []column{balancerTime, databaseTime, commits, logBytes, storedBytes},
		rows: []row{
			of("file", (*stage).balancer, 100, 1024, 90_000),
			of("PostgreSQL", cluster(1), 100, 1024, 40_000),
			of("PostgreSQL", cluster(1), 1000, 1024, 25_000),
			of("PostgreSQL", cluster(1), 10_000, 1024, 5000),
			of("PostgreSQL", cluster(1), 100, 32, 15_000),
			of("PostgreSQL", cluster(1), 100, 1, 1500),
		},
	}
}

func (j jobSystem) cost(ctx context.Context, s *stage) (cells, error) {
	r, err := j.begin(ctx, s, 0)
	if err != nil {
		return nil, err
	}
	before, err := s.totals(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.work(ctx, j.load); err != nil {
		return nil, err
	}
	after, err := s.totals(ctx)
	if err != nil {
		return nil, err
	}
	for title := range after {
		after[title] = (after[title] - before[title]) / float64(j.load.tasks())
	}
	return after, nil
}

// totals returns what the balancer and its database have used so far, after a vacuum and a checkpoint.
func (s *stage) totals(ctx context.Context) (cells, error) {
	totals := cells{balancerTime.title: processorTime(strconv.Itoa(s.server.cmd.Process.Pid))}
	if s.database == nil {
		return totals, nil
	}
	conn, err := pgx.Connect(ctx, s.databaseURL())
	if err != nil {
		return nil, err
	}
	_, vacuumed := conn.Exec(ctx, "VACUUM")
	_, written := conn.Exec(ctx, "CHECKPOINT")
	var log, transactions, stored float64
	err = conn.QueryRow(ctx, `SELECT (pg_current_wal_lsn() - '0/0')::float8, txid_current()::float8,
	(SELECT sum(pg_total_relation_size(relid))::float8 FROM pg_partition_tree('reparto.outcome'))`).Scan(&log, &transactions, &stored)
	totals[logBytes.title], totals[commits.title], totals[storedBytes.title] = log, transactions, stored
	totals[databaseTime.title] = processorTime(firstLine(filepath.Join(s.database.Dir, "data", "postmaster.pid")))
	return totals, errors.Join(vacuumed, written, err, conn.Close(ctx))
}
