package application

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"
)

const callers = 16

// measurements maps each value of the flag -measure to its benchmark. Each benchmark runs with a new database and
// process, so that dead rows or heap growth from an earlier one can't distort it.
var measurements = map[string]func(*application, context.Context, int) (cells, error){
	"transactional": (*application).transactional,
	"plain":         (*application).plain,
	"delay":         (*application).delay,
	"idle":          (*application).idle,
}

func (a *application) transactional(ctx context.Context, jobs int) (cells, error) {
	rate, err := a.jobsPerSecond(ctx, jobs, func() error {
		_, err := a.commit(ctx)
		return err
	})
	return cells{"jobs a second": rate}, err
}

func (a *application) plain(ctx context.Context, jobs int) (cells, error) {
	rate, err := a.jobsPerSecond(ctx, jobs, func() error { return a.queue.Enqueue(ctx, newJob()) })
	return cells{"without a transaction": rate}, err
}

// commit enqueues one job in a transaction. It returns the time just before the transaction's commit.
func (a *application) commit(ctx context.Context) (began time.Time, err error) {
	err = pgx.BeginFunc(ctx, a.db, func(tx pgx.Tx) error {
		err := a.queue.EnqueueTx(ctx, tx, newJob())
		began = time.Now()
		return err
	})
	return began, err
}

// delay measures the median time from a job's commit to the start of its handler, on an otherwise idle queue.
func (a *application) delay(ctx context.Context, jobs int) (cells, error) {
	var all []time.Duration
	for range jobs {
		time.Sleep(200*time.Millisecond + rand.N(100*time.Millisecond)) // random, to stay out of step with polling
		began, err := a.commit(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, (<-a.handled).Sub(began))
	}
	slices.Sort(all)
	return cells{"commit to handler": float64(all[jobs/2].Microseconds()), "start": float64(a.started.Microseconds())}, nil
}

// jobsPerSecond measures the throughput of n jobs, from the first enqueue until the last job's outcome is stored.
func (a *application) jobsPerSecond(ctx context.Context, n int, enqueue func() error) (float64, error) {
	began := time.Now()
	var begun atomic.Int64
	var calling errgroup.Group
	for range callers {
		calling.Go(func() (err error) {
			for err == nil && begun.Add(1) <= int64(n) {
				err = enqueue()
			}
			return err
		})
	}
	if err := calling.Wait(); err != nil {
		return 0, err
	}
	for range n {
		<-a.handled
	}
	for left := true; left; time.Sleep(5 * time.Millisecond) {
		if err := a.db.QueryRow(ctx, "SELECT EXISTS ("+a.queue.Unfinished+")").Scan(&left); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(began).Seconds(), nil
}

// idle measures the resources that the queue uses while it has no jobs. PostgreSQL must have loaded pg_stat_statements.
func (a *application) idle(ctx context.Context, seconds int) (cells, error) {
	observer, err := pgx.ConnectConfig(ctx, a.db.Config().ConnConfig)
	if err != nil {
		return nil, err
	}
	defer observer.Close(ctx)
	window := time.Duration(seconds) * time.Second
	time.Sleep(window / 4) // let the queue finish its start-up work before measuring
	if _, err := observer.Exec(ctx, "CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()"); err != nil {
		return nil, err
	}
	time.Sleep(window)
	const counts = `SELECT (SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query !~ 'pg_stat_statements'),
	(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid())`
	var statements, connections float64
	countErr := observer.QueryRow(ctx, counts).Scan(&statements, &connections)
	memory, memoryErr := residentBytes()
	return cells{
		"idle memory": memory, "idle connections": connections, "idle statements a second": statements / window.Seconds(),
	}, errors.Join(countErr, memoryErr)
}

func residentBytes() (float64, error) {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, err
	}
	var size, resident int
	_, err = fmt.Sscan(string(text), &size, &resident)
	return float64(resident * os.Getpagesize()), err
}
