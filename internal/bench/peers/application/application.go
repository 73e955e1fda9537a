// Package application measures a job queue inside its process, and prints the cells of the table "inside". Each system
// has a program of its own, so that neither pays for the other's imports.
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

// Slots is how many jobs a system may run at once.
const Slots = 512

// Silent is the logger of the systems.
var Silent = slog.New(slog.DiscardHandler)

// Job is the argument of a job.
type Job struct{ Payload []byte }

// Kind is the job's name.
func (Job) Kind() string { return "echo" }

func newJob() Job {
	j := Job{make([]byte, 100)}
	_, _ = rand.Read(j.Payload) // never fails
	return j
}

// Setup is what the application gives a system.
type Setup struct {
	DB *pgxpool.Pool
	// Handle is the body of the handler.
	Handle func()
	// Tuned asks for the settings of the system's own benchmark, in place of its defaults.
	Tuned bool
}

// Queue is a running system.
type Queue struct {
	Enqueue    func(context.Context, Job) error
	EnqueueTx  func(context.Context, pgx.Tx, Job) error
	Unfinished string // selects the jobs without an outcome
	Stop       func() error
}

// Starter creates the tables that are missing, and starts a system with its worker.
type Starter func(context.Context, Setup) (Queue, error)

type cells = map[string]float64

// application is one measurement.
type application struct {
	db      *pgxpool.Pool
	queue   Queue
	handled chan time.Time // when each handler began
	started time.Duration  // how long the start took, on tables that exist
}

// Main makes the measurement that the flags ask for.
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
