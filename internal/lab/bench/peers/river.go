package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// riverJobs is River on a PostgreSQL of its own.
type riverJobs struct {
	pool   *pgxpool.Pool
	client *river.Client[pgx.Tx]
}

type echoJob struct {
	Payload []byte `json:"payload"`
}

func (echoJob) Kind() string { return "echo" }

func openRiver(ctx context.Context, s *stage, _ library) (jobClient, error) {
	pool, err := pgxpool.New(ctx, s.databaseURL()+"&pool_max_conns=20")
	if err != nil {
		return nil, err
	}
	s.onEnd(pool.Close)
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), nil)
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, err
	}
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{})
	return &riverJobs{pool, client}, err
}

func (r *riverJobs) enqueue(ctx context.Context, l jobLoad) error {
	payload := l.payloads()
	return l.each(func(int) error {
		if l.Batch == 1 {
			_, err := r.client.Insert(ctx, echoJob{payload()}, nil)
			return err
		}
		jobs := make([]river.InsertManyParams, l.Batch)
		for i := range jobs {
			jobs[i].Args = echoJob{payload()}
		}
		_, err := r.client.InsertManyFast(ctx, jobs)
		return err
	})
}

func (r *riverJobs) enqueueAlone(ctx context.Context, l loneLoad) ([]timedCall, error) {
	return l.timeEach(ctx, func(payload []byte) error {
		_, err := r.client.Insert(ctx, echoJob{payload}, nil)
		return err
	})
}

// finished searches from the newest job, so that its query takes little of River's time.
func (r *riverJobs) finished(ctx context.Context, _ int) (done bool, err error) {
	err = r.pool.QueryRow(ctx, "SELECT (SELECT id FROM river_job WHERE state::text <> 'completed' ORDER BY id DESC LIMIT 1) IS NULL").Scan(&done)
	return done, err
}

func workRiver(ctx context.Context, c config, ready func()) error {
	pool, err := pgxpool.New(ctx, c.Address)
	if err != nil {
		return err
	}
	defer pool.Close()
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[echoJob]) error {
		c.starts.add()
		return nil
	}))
	// As in River's own benchmark.
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		Workers: workers, FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: c.Slots}},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	ready()
	<-client.Stopped()
	return nil
}
