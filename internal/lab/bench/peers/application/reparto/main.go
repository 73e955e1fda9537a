// Reparto runs the benchmarks of package application against a Reparto balancer that is embedded in this process.
package main

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"reparto"
	"reparto/internal/lab/bench/peers/application"
	"reparto/worker"
	"reparto/worker/typed"
)

func main() { application.Main(start) }

func start(ctx context.Context, s application.Setup) (application.Queue, error) {
	b, err := reparto.Start(ctx, reparto.Options{Store: s.DB.Config().ConnString(), Log: application.Silent})
	if err != nil {
		return application.Queue{}, err
	}
	echo, ended := typed.DefineJob[application.Job]("echo"), make(chan error, 1)
	handlers := echo.Handlers(func(context.Context, worker.Task, application.Job) error {
		s.Handle()
		return nil
	})
	go func() { ended <- b.Work(ctx, handlers, worker.Options{Slots: application.Slots}) }()
	return application.Queue{
		Enqueue: func(ctx context.Context, j application.Job) error {
			_, err := echo.Enqueue(ctx, b.Client(), j)
			return err
		},
		EnqueueTx: func(ctx context.Context, tx pgx.Tx, j application.Job) error {
			_, err := echo.EnqueueTx(ctx, b.Client(), tx, j)
			return err
		},
		Unfinished: "SELECT FROM reparto.task",
		Stop:       func() error { return errors.Join(b.Close(), <-ended) },
	}, nil
}
