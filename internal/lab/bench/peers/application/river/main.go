// River runs the benchmarks of package application against the job queue River, for comparison with Reparto.
package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"reparto/internal/lab/bench/peers/application"
)

func main() { application.Main(start) }

func start(ctx context.Context, s application.Setup) (application.Queue, error) {
	migrator, err := rivermigrate.New(riverpgxv5.New(s.DB), &rivermigrate.Config{Logger: application.Silent})
	if err != nil {
		return application.Queue{}, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return application.Queue{}, err
	}
	config := &river.Config{
		Workers: river.NewWorkers(), Logger: application.Silent,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: application.Slots}},
	}
	if s.Tuned {
		config.FetchCooldown, config.FetchPollInterval = 2*time.Millisecond, 20*time.Millisecond
	}
	river.AddWorker(config.Workers, river.WorkFunc(func(context.Context, *river.Job[application.Job]) error {
		s.Handle()
		return nil
	}))
	c, err := river.NewClient(riverpgxv5.New(s.DB), config)
	if err != nil {
		return application.Queue{}, err
	}
	return application.Queue{
		Enqueue: func(ctx context.Context, j application.Job) error {
			_, err := c.Insert(ctx, j, nil)
			return err
		},
		EnqueueTx: func(ctx context.Context, tx pgx.Tx, j application.Job) error {
			_, err := c.InsertTx(ctx, tx, j, nil)
			return err
		},
		Unfinished: "SELECT FROM river_job WHERE state <> 'completed'",
		Stop:       func() error { return c.Stop(ctx) },
	}, c.Start(ctx)
}
