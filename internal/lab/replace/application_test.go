//go:build unix

package replace

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"reparto"
	"reparto/client"
	"reparto/internal/wire/loop"
	"reparto/worker"
	"reparto/worker/typed"
)

// This file is the test application in Go; testdata has the same one in Python and TypeScript. Its client enqueues one
// short job after another. Its long job is a workflow that stays in a step until a given file exists. The client and
// the jobs print their events on standard output.

// roles lists the helper programs built into the test binary. A test starts the binary as a subprocess, with the name
// of a role as the first argument.
var roles = map[string]func(ctx context.Context, args []string) error{
	"worker": runWorker, "client": runClient, "outbox-client": runOutboxClient, "replica": runReplica,
}

func playRole(name string, args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return roles[name](ctx, args)
}

const (
	slots = 8
	// pace is the time between two enqueues. A long job runs until the test creates a certain file, and looks for that
	// file at this interval too.
	pace = 50 * time.Millisecond
)

var (
	shortJob = typed.DefineJob[string]("short-go")
	longJob  = typed.DefineJob[string]("long-go")
	handlers = worker.Merge(shortJob.Handlers(runShort), longJob.Handlers(runLong))
)

func report(kind eventKind, id string) { fmt.Println(kind, id, time.Now().UnixMilli()) }

func runShort(_ context.Context, t worker.Task, _ string) error {
	report(shortStarted, t.ID)
	return nil
}

func runLong(ctx context.Context, t worker.Task, file string) error {
	if err := worker.Do(ctx, "before", func(context.Context) error { return nil }); err != nil {
		return err
	}
	return worker.Do(ctx, "hold", func(ctx context.Context) error {
		report(longStarted, t.ID)
		for loop.Sleep(ctx, pace) {
			if _, err := os.Stat(file); err == nil {
				return nil
			}
		}
		return ctx.Err()
	})
}

// runWorker runs the application's worker. args[0] is the balancer's address.
func runWorker(ctx context.Context, args []string) error {
	return worker.Serve(ctx, args[0], handlers, worker.Options{Slots: slots})
}

// runClient keeps enqueueing short jobs. args[0] is the balancer's address.
func runClient(ctx context.Context, args []string) error {
	c, err := client.Dial(args[0])
	if err != nil {
		return err
	}
	defer c.Close()
	return keepEnqueueing(ctx, func(ctx context.Context) (string, error) { return shortJob.Enqueue(ctx, c, "") })
}

// runOutboxClient keeps enqueueing short jobs through the outbox. args has the balancer's address and the URL of the
// database.
func runOutboxClient(ctx context.Context, args []string) error {
	c, err := client.Dial(args[0])
	if err != nil {
		return err
	}
	defer c.Close()
	db, err := pgx.Connect(ctx, args[1])
	if err != nil {
		return err
	}
	err = keepEnqueueing(ctx, func(ctx context.Context) (id string, err error) {
		err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			id, err = shortJob.EnqueueTx(ctx, c, tx, "")
			return err
		})
		return id, err
	})
	return errors.Join(err, db.Close(context.WithoutCancel(ctx)))
}

// runReplica is the whole application with an embedded balancer. It takes the URL of the database, the address to listen
// on, the replica's name, and its worker's drain timeout.
func runReplica(ctx context.Context, args []string) error {
	drainTimeout, err := time.ParseDuration(args[3])
	if err != nil {
		return err
	}
	b, err := reparto.Start(ctx, reparto.Options{Store: args[0], Listen: args[1], Name: args[2]})
	if err != nil {
		return err
	}
	var working errgroup.Group
	working.Go(func() error { return b.Work(ctx, handlers, worker.Options{Slots: slots, DrainTimeout: drainTimeout}) })
	err = keepEnqueueing(ctx, func(ctx context.Context) (string, error) { return shortJob.Enqueue(ctx, b.Client(), "") })
	return errors.Join(err, b.Close(), working.Wait())
}

func keepEnqueueing(ctx context.Context, enqueue func(context.Context) (string, error)) error {
	for loop.Sleep(ctx, pace) {
		id, err := enqueue(context.WithoutCancel(ctx))
		if err != nil {
			return err
		}
		report(enqueued, id)
	}
	return nil
}
