// Package application benchmarks a job queue that runs inside the application's process. It prints figures that the
// program internal/lab/bench/peers collects in its table named "inside". The two queues under test, Reparto and River, each
// have their own main program, so that one library's imports don't affect the other's figures.
package application

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Slots is how many jobs the queue under test may run at once.
const Slots = 512

// Silent is a logger that discards everything. The queues under test use it.
var Silent = slog.New(slog.DiscardHandler)

// Job is the input of the benchmark's only kind of job.
type Job struct{ Payload []byte }

// Kind is the job's name.
func (Job) Kind() string { return "echo" }

func newJob() Job {
	j := Job{make([]byte, 100)}
	_, _ = rand.Read(j.Payload) // never fails
	return j
}

// Setup is the configuration with which the benchmark starts the queue under test.
type Setup struct {
	DB *pgxpool.Pool
	// Handle must be called by the queue's job handler, once for each job.
	Handle func()
	// Tuned makes the queue use the settings from its authors' own benchmark, instead of its defaults.
	Tuned bool
}

// Queue is how the benchmark drives a running job queue, such as Reparto or River.
type Queue struct {
	Enqueue    func(context.Context, Job) error
	EnqueueTx  func(context.Context, pgx.Tx, Job) error
	Unfinished string // an SQL query that selects the unfinished jobs
	Stop       func() error
}

// Starter starts the queue under test and its worker. It first creates the queue's tables, if they are missing.
type Starter func(context.Context, Setup) (Queue, error)

type cells = map[string]float64

// application is the state of one benchmark run: the queue under test, its database, and the recorded times.
type application struct {
	db      *pgxpool.Pool
	queue   Queue
	handled chan time.Time // when each handler began
	started time.Duration  // how long the queue took to start when its tables already existed
}

// Main runs the benchmark that the flag -measure names, against the job queue that `start` starts.
func Main(start Starter) {
	url := flag.String("database", "", "the `URL` of an empty database, with a query")
	what := flag.String("measure", "", "transactional, plain, delay or idle")
	n := flag.Int("n", 0, "how many jobs; for idle, seconds")
	flag.Parse()
	if measurements[*what] == nil || *n < 1 {
		log.Fatal("give -database, -measure and -n")
	}
	ctx := context.Background()
	db, err := pgxpool.New(ctx, *url+"&pool_max_conns=20")
	if err != nil {
		log.Fatal(err)
	}
	a := &application{db: db, handled: make(chan time.Time, *n)}
	if err := a.start(ctx, start, *what != "idle"); err != nil {
		log.Fatal(err)
	}
	measured, err := measurements[*what](a, ctx, *n)
	if err := errors.Join(err, a.queue.Stop()); err != nil {
		log.Fatal(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"Kind": "cells", "Value": measured}); err != nil {
		log.Fatal(err)
	}
}

func (a *application) start(ctx context.Context, start Starter, tuned bool) error {
	setup := Setup{DB: a.db, Handle: func() { a.handled <- time.Now() }, Tuned: tuned}
	first, err := start(ctx, setup) // creates the tables
	if err != nil {
		return err
	}
	if err := first.Stop(); err != nil {
		return err
	}
	a.db.Reset()
	began := time.Now()
	a.queue, err = start(ctx, setup)
	a.started = time.Since(began)
	return err
}
