// Application runs Reparto or River inside its process, enqueues one job in each transaction, and prints the cells of
// the table "inside".
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"
)

const callers = 16

// application is one measurement.
type application struct {
	db      *pgxpool.Pool
	queue   queue
	handled chan time.Time // when each handler began
}

func main() {
	system := flag.String("system", "reparto", "reparto or river")
	url := flag.String("database", "", "the `URL` of an empty database, with a query")
	jobs := flag.Int("jobs", 10_000, "jobs for the rate")
	lone := flag.Int("lone", 40, "jobs for the time from commit to handler")
	flag.Parse()
	if systems[*system] == nil || *url == "" {
		log.Fatal("give -database, and -system reparto or river")
	}
	cells, err := measure(context.Background(), systems[*system], *url, load{*jobs, *lone})
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(map[string]any{"Kind": "cells", "Value": cells})
	}
	if err != nil {
		log.Fatal(err)
	}
}

type load struct{ jobs, lone int }

func measure(ctx context.Context, start starter, url string, l load) (_ map[string]float64, err error) {
	a := &application{handled: make(chan time.Time, l.jobs+l.lone)}
	a.db, err = pgxpool.New(ctx, url+"&pool_max_conns=20")
	if err != nil {
		return nil, err
	}
	defer a.db.Close()
	first, err := start(ctx, a) // creates the tables
	if err != nil {
		return nil, err
	}
	if err := first.stop(); err != nil {
		return nil, err
	}
	began := time.Now()
	a.queue, err = start(ctx, a)
	if err != nil {
		return nil, err
	}
	started := time.Since(began)
	delay, delayErr := a.commitToHandler(ctx, l.lone)
	memory, memoryErr := residentBytes()
	rate, rateErr := a.jobsPerSecond(ctx, l.jobs)
	return map[string]float64{
		"start": float64(started.Microseconds()), "commit to handler": float64(delay.Microseconds()),
		"idle memory": memory, "jobs a second": rate,
	}, errors.Join(delayErr, memoryErr, rateErr, a.queue.stop())
}

// commit enqueues one job, and returns when the commit of its transaction began.
func (a *application) commit(ctx context.Context) (began time.Time, err error) {
	err = pgx.BeginFunc(ctx, a.db, func(tx pgx.Tx) error {
		err := a.queue.enqueue(ctx, tx, newJob())
		began = time.Now()
		return err
	})
	return began, err
}

// commitToHandler returns the median of n jobs, each of which finds the queue idle.
func (a *application) commitToHandler(ctx context.Context, n int) (time.Duration, error) {
	var all []time.Duration
	for range n {
		time.Sleep(200*time.Millisecond + rand.N(100*time.Millisecond)) // at any point between two polls
		began, err := a.commit(ctx)
		if err != nil {
			return 0, err
		}
		all = append(all, (<-a.handled).Sub(began))
	}
	slices.Sort(all)
	return all[n/2], nil
}

// jobsPerSecond counts from the first transaction until the last outcome is stored.
func (a *application) jobsPerSecond(ctx context.Context, n int) (float64, error) {
	began := time.Now()
	var begun atomic.Int64
	var calling errgroup.Group
	for range callers {
		calling.Go(func() (err error) {
			for err == nil && begun.Add(1) <= int64(n) {
				_, err = a.commit(ctx)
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
		if err := a.db.QueryRow(ctx, "SELECT EXISTS ("+a.queue.unfinished+")").Scan(&left); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(began).Seconds(), nil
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
