//go:build unix

package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"reparto"
	"reparto/client/admin"
	"reparto/internal/wire/loop"
	"reparto/worker"
	"reparto/worker/typed"
)

// With these variables, the test's binary is an application: a "web" or "worker" replica, "crashing" or "computing".
const roleVariable, storeVariable = "REPARTO_TEST_ROLE", "REPARTO_TEST_STORE"

// The application records each job that was accepted in the table promised, and each run of a handler in effect.
const applicationTables = `CREATE SEQUENCE number;
CREATE TABLE promised (kind text, number bigint);
CREATE TABLE effect (kind text, number bigint, process int, position serial)`

var (
	plain    = typed.DefineJob[int]("plain")
	inTx     = typed.DefineJob[int]("transactional")
	unique   = typed.DefineJob[int]("unique").Unique()
	ordered  = typed.DefineJob[int]("ordered", typed.Options{Key: "one"})
	periodic = typed.DefineJob[int]("periodic")
	run      = typed.DefineJob[int]("run")
	child    = typed.DefineJob[int]("child")
)

type application struct {
	*reparto.Balancer
	db *pgxpool.Pool
}

func runApplication(role, store string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	b, err := reparto.Start(ctx, reparto.Options{Store: store})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	if role == "crashing" {
		return runPoison(ctx, b)
	}
	if role == "computing" {
		return runComputing(ctx, b)
	}
	db, err := pgxpool.New(context.Background(), store)
	if err != nil {
		return err
	}
	defer db.Close()
	a := application{b, db}
	strict := admin.FunctionLimits{KeyOrder: admin.StrictOrder}
	if err := errors.Join(
		admin.New(b.Client()).SetFunctionLimits(ctx, ordered.Name(), strict),
		periodic.Schedule(ctx, b.Client(), 0, typed.Schedule{Every: time.Second}),
	); err != nil {
		return err
	}
	fmt.Println("process", os.Getpid(), "is ready")
	if role == "worker" {
		return b.Work(ctx, a.handlers(), worker.Options{Slots: 8})
	}
	for loop.Sleep(ctx, 300*time.Millisecond) {
		if err := a.enqueueEachKind(context.WithoutCancel(ctx)); err != nil {
			fmt.Println("refused:", err)
		}
	}
	return nil
}

func (a application) enqueueEachKind(ctx context.Context) error {
	const promise = "INSERT INTO promised VALUES ($1, $2)"
	var n int
	if err := a.db.QueryRow(ctx, "SELECT nextval('number')").Scan(&n); err != nil {
		return err
	}
	for _, job := range []typed.Job[int]{plain, unique, ordered, run} {
		if _, err := job.Enqueue(ctx, a.Client(), n); err != nil {
			return err
		}
		if _, err := a.db.Exec(ctx, promise, job.Name(), n); err != nil {
			return err
		}
	}
	if _, err := unique.Enqueue(ctx, a.Client(), -1, typed.Options{Delay: time.Hour}); err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, a.db, func(tx pgx.Tx) error {
		_, enqueueErr := inTx.EnqueueTx(ctx, a.Client(), tx, n)
		_, err := tx.Exec(ctx, promise, inTx.Name(), n)
		return errors.Join(enqueueErr, err)
	})
}

func (a application) record(ctx context.Context, kind string, n int) error {
	_, err := a.db.Exec(ctx, "INSERT INTO effect VALUES ($1, $2, $3)", kind, n, os.Getpid())
	return err
}

func (a application) handlers() worker.Handlers {
	quick := func(ctx context.Context, t worker.Task, n int) error { return a.record(ctx, t.Function, n) }
	return worker.Merge(
		inTx.Handlers(quick), unique.Handlers(quick), ordered.Handlers(quick), child.Handlers(quick),
		plain.Handlers(func(ctx context.Context, t worker.Task, n int) error {
			defer loop.Sleep(ctx, 1500*time.Millisecond) // so that each fault meets running jobs
			return quick(ctx, t, n)
		}),
		periodic.Handlers(func(ctx context.Context, t worker.Task, _ int) error {
			return quick(ctx, t, int(crc32.ChecksumIEEE([]byte(t.ID))))
		}),
		run.Handlers(func(ctx context.Context, t worker.Task, n int) error {
			err := worker.Do(ctx, "first", func(ctx context.Context) error { return a.record(ctx, "step", n) })
			if err != nil {
				return err
			}
			if err := worker.Sleep(ctx, "pause", 2*time.Second); err != nil {
				return err
			}
			if err := child.Call(ctx, "child", n, worker.ChildTask{}); err != nil {
				return err
			}
			return quick(ctx, t, n)
		}),
	)
}

// runPoison has a job that ends the process, and a longer one at another worker. It prints both outcomes.
func runPoison(ctx context.Context, b *reparto.Balancer) error {
	var both errgroup.Group
	for name, act := range map[string]func(){
		"poison":    func() { time.Sleep(100 * time.Millisecond); os.Exit(3) },
		"bystander": func() { time.Sleep(12 * time.Second) }, // longer than any pause between two crashes
	} {
		job := typed.DefineJob[int](name)
		if _, err := job.Enqueue(ctx, b.Client(), 0, typed.Options{ID: name}); err != nil {
			return err
		}
		handlers := job.Handlers(func(context.Context, worker.Task, int) error { act(); return nil })
		go func() { _ = b.Work(ctx, handlers, worker.Options{}) }()
		both.Go(func() error {
			_, err := fmt.Println(name, "has ended:", job.Wait(ctx, b.Client(), name))
			return err
		})
	}
	return both.Wait()
}
