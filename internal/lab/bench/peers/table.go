package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

// table is one table of docs/benchmarks.md, with the means to measure it.
type table struct {
	name    string
	head    string // the titles of the cells in a row's name
	columns []column
	rows    []row
	// waits is how long each trial mostly waits. Unless it is 0, all trials of a round run side by side.
	waits time.Duration
	// paired is set if the rows take turns in slices. They then have start instead of trials.
	paired *pairing
}

type column struct {
	title  string
	format func(float64) string
}

type row struct {
	name     string // its leading cells, separated by " | "
	trials   []trial
	compared bool // with the previous release
	unlisted bool // measured only for that comparison

	// For a table with a pairing.
	start        contenderStarter
	startRelease func(release) contenderStarter // set if the row is compared with the previous release
	baseline     bool                           // shares refer to the best of these rows, so they always run
}

// trial measures some cells of a row on an empty stage. With an error, it returns those that it has completed.
type trial func(context.Context, *stage) (cells, error)

// cells holds values by the title of their column.
type cells map[string]float64

// results holds the values of all rounds.
type results struct {
	hardware  string // on which they were measured; may be empty
	rounds    int
	lastRound time.Duration
	values    map[[2]string][]float64 // by row and column
	failed    map[string]int          // trials, by row
}

// The times for jobs and runs. Node takes seconds to compile a program's hot paths, and a shorter window would hold
// only a few waves of 1,000 runs.
const (
	warmupTime = 3 * time.Second
	windowTime = 5 * time.Second
)

// scale multiplies the durations and sizes of measurements.
type scale float64

func (z scale) time(d time.Duration) time.Duration { return time.Duration(float64(d) * float64(z)) }

func (z scale) count(n int) int { return max(int(float64(n)*float64(z)), 1) }

// addRound runs the rows in a new order. The results are valid also with an error.
func (r *results) addRound(ctx context.Context, t table) (failures error) {
	if r.rounds == 0 {
		r.values, r.failed = map[[2]string][]float64{}, map[string]int{}
	}
	r.rounds++
	began := time.Now()
	defer func() { r.lastRound = time.Since(began) }()
	if t.paired != nil {
		complain("round %d: %s", r.rounds, t.name)
		return r.addPairedRound(ctx, t)
	}
	var running sync.WaitGroup
	var mu sync.Mutex // guards r and failures
	run := func(of row, try trial) {
		began := time.Now()
		measured, err := onStage(ctx, try, t.waits)
		complain("round %d, %.1f s: %s: %v", r.rounds, time.Since(began).Seconds(), of.name, measured)
		mu.Lock()
		defer mu.Unlock()
		failures = errors.Join(failures, r.add(of, measured, err))
	}
	for _, next := range shuffled(t.rows) {
		for _, try := range next.trials {
			switch {
			case ctx.Err() != nil:
			case t.waits > 0:
				running.Go(func() { run(next, try) })
			default:
				run(next, try)
			}
		}
	}
	running.Wait()
	return failures
}

// shuffled returns the rows in a random order. A row of the previous release comes just before or after today's, so
// that a change in the machine's speed affects both.
func shuffled(rows []row) (order []row) {
	pairs := map[string][]row{}
	for _, i := range rand.Perm(len(rows)) {
		name := strings.TrimPrefix(rows[i].name, previousPrefix)
		pairs[name] = append(pairs[name], rows[i])
	}
	for _, i := range rand.Perm(len(rows)) {
		order = append(order, pairs[rows[i].name]...)
	}
	return order
}

// add records the result of one trial.
func (r *results) add(of row, measured cells, err error) error {
	for title, v := range measured {
		at := [2]string{of.name, title}
		r.values[at] = append(r.values[at], v)
	}
	if err == nil {
		return nil
	}
	r.failed[of.name]++
	complain("FAILED: %s: %v", of.name, err)
	return fmt.Errorf("%s: %w", of.name, err)
}

// cell returns the formatted median, or a dash if nothing was measured.
func (r *results) cell(row string, c column) string {
	values := r.values[[2]string{row, c.title}]
	if len(values) == 0 {
		return "–"
	}
	return c.format(median(values))
}
