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

	"reparto/internal/test/testkit/servers"
)

// riverJobs is River on a PostgreSQL of its own. Each task is one call of Insert.
type riverJobs struct {
	dir      string
	database *servers.Postgres
	pool     *pgxpool.Pool
	client   *river.Client[pgx.Tx]
	workers  []*process
}

type echoJob struct {
	Payload []byte `json:"payload"`
}

func (echoJob) Kind() string { return "echo" }

func (r *riverJobs) start(ctx context.Context, dir string) (err error) {
	r.dir = dir
	if r.database, err = startPostgres(ctx); err != nil {
		return err
	}
	if r.pool, err = pgxpool.New(ctx, r.database.URL("postgres")+"&pool_max_conns=20"); err != nil {
		return err
	}
	driver := riverpgxv5.New(r.pool)
	migrator, err := rivermigrate.New(driver, nil)
	if err != nil {
		return err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return err
	}
	r.client, err = river.NewClient(driver, &river.Config{})
	return err
}

func (r *riverJobs) enqueue(ctx context.Context, n, inFlight int, payload func() []byte) error {
	return each(n, inFlight, func() error {
		_, err := r.client.Insert(ctx, echoJob{payload()}, nil)
		return err
	})
}

func (r *riverJobs) work(ctx context.Context, n, inFlight int, payload func() []byte) error {
	for range 3 - len(r.workers) {
		p, err := startWorker(r.dir, config{Role: "river", Address: r.database.URL("postgres")})
		if err != nil {
			return err
		}
		r.workers = append(r.workers, p)
	}
	if err := r.enqueue(ctx, n, inFlight, payload); err != nil {
		return err
	}
	for ; ; time.Sleep(5 * time.Millisecond) {
		var open bool
		err := r.pool.QueryRow(ctx, "SELECT EXISTS (SELECT FROM river_job WHERE state IN ('available', 'running'))").Scan(&open)
		if err != nil || !open {
			return err
		}
	}
}

func (r *riverJobs) stop() {
	for _, w := range r.workers {
		w.end()
	}
	if r.pool != nil {
		r.pool.Close()
	}
	stopPostgres(r.database)
}

func riverWorker(ctx context.Context, c config, onResult say) error {
	pool, err := pgxpool.New(ctx, c.Address)
	if err != nil {
		return err
	}
	defer pool.Close()
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[echoJob]) error { return nil }))
	// As in River's own benchmark.
	client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
		Workers: workers, FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2000}}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	onResult("ready", nil)
	<-client.Stopped()
	return nil
}
