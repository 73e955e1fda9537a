package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"reparto"
	"reparto/worker"
	"reparto/worker/typed"
)

const slots = 512

// queue is a running system.
type queue struct {
	enqueue    func(context.Context, pgx.Tx, job) error
	unfinished string // selects the jobs without an outcome
	stop       func() error
}

// starter creates the tables that are missing, and starts a system with its worker.
type starter func(context.Context, *application) (queue, error)

var systems = map[string]starter{"reparto": startReparto, "river": startRiver}

type job struct{ Payload []byte }

func (job) Kind() string { return "echo" }

func newJob() job {
	j := job{make([]byte, 100)}
	_, _ = rand.Read(j.Payload) // never fails
	return j
}

var silent = slog.New(slog.DiscardHandler)

func startReparto(ctx context.Context, a *application) (queue, error) {
	b, err := reparto.Start(ctx, reparto.Options{Store: a.db.Config().ConnString(), Log: silent})
	if err != nil {
		return queue{}, err
	}
	echo, ended := typed.DefineJob[job]("echo"), make(chan error, 1)
	handlers := echo.Handlers(func(context.Context, worker.Task, job) error {
		a.handled <- time.Now()
		return nil
	})
	go func() { ended <- b.Work(ctx, handlers, worker.Options{Slots: slots}) }()
	return queue{
		enqueue: func(ctx context.Context, tx pgx.Tx, j job) error {
			_, err := echo.EnqueueTx(ctx, b.Client(), tx, j)
			return err
		},
		unfinished: "SELECT FROM reparto.task",
		stop:       func() error { return errors.Join(b.Close(), <-ended) },
	}, nil
}

func startRiver(ctx context.Context, a *application) (queue, error) {
	migrator, err := rivermigrate.New(riverpgxv5.New(a.db), &rivermigrate.Config{Logger: silent})
	if err != nil {
		return queue{}, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return queue{}, err
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[job]) error {
		a.handled <- time.Now()
		return nil
	}))
	c, err := river.NewClient(riverpgxv5.New(a.db), &river.Config{ // it fetches as in its own benchmark
		Workers: workers, FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: slots}}, Logger: silent,
	})
	if err != nil {
		return queue{}, err
	}
	return queue{
		enqueue: func(ctx context.Context, tx pgx.Tx, j job) error {
			_, err := c.InsertTx(ctx, tx, j, nil)
			return err
		},
		unfinished: "SELECT FROM river_job WHERE state <> 'completed'",
		stop:       func() error { return c.Stop(ctx) },
	}, c.Start(ctx)
}
