package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// sliceTime is short, so that a change in the machine's speed affects all rows alike. In whole rounds, the rates of
// two equal balancers can differ twofold.
const sliceTime = 150 * time.Millisecond

// pairing measures a table whose rows all keep running, and take turns. In one pass, each row gets one slice of each
// load. Each pass adds one value to each cell, so the values at one index are a pair.
type pairing struct {
	loads  []sliceLoad
	passes int // in a round
	// shares are the columns that show a rate as a share of the best baseline's.
	shares []column
}

// sliceLoad keeps a number of calls in flight.
type sliceLoad struct {
	callers, size int
	// cells turns calls a second, and the front's microseconds for a call, into cells.
	cells func(rate, cost float64) cells
}

// contender is a row that runs.
type contender struct {
	// call sends a payload, and returns the answer. Each caller has one call at a time.
	call func(ctx context.Context, caller int, payload []byte) ([]byte, error)
	pids []string // of the processes that only pass calls on
}

type contenderStarter func(context.Context, *stage) (contender, error)

// addPairedRound is addRound for a table with a pairing. If one row fails, the round adds no values, since those of
// later rounds would not be pairs.
func (r *results) addPairedRound(ctx context.Context, t table) error {
	var passes [][]cells
	var failed row
	_, err := onStage(ctx, func(ctx context.Context, s *stage) (_ cells, err error) {
		passes, failed, err = t.paired.run(ctx, s, t.rows)
		return nil, err
	}, time.Duration(t.paired.passes*len(t.paired.loads)*len(t.rows))*sliceTime)
	if err != nil {
		return r.add(failed, nil, err)
	}
	for _, pass := range passes {
		for i, measured := range pass {
			_ = r.add(t.rows[i], measured, nil) // only returns the error that it is given
		}
	}
	return nil
}

// run returns the cells by pass and row, or else the row that has failed.
func (p *pairing) run(ctx context.Context, s *stage, rows []row) (passes [][]cells, failed row, err error) {
	contenders := make([]contender, len(rows))
	for i, of := range rows {
		contenders[i], err = of.start(ctx, s)
		if err != nil {
			return nil, of, err
		}
	}
	for range 1 + p.passes {
		pass := make([]cells, len(rows))
		for i := range pass {
			pass[i] = cells{}
		}
		for _, l := range p.loads {
			for _, i := range rand.Perm(len(rows)) {
				measured, err := contenders[i].slice(ctx, l)
				if err != nil {
					return nil, rows[i], fmt.Errorf("%d calls of %d bytes: %w", l.callers, l.size, err)
				}
				maps.Copy(pass[i], measured)
			}
		}
		passes = append(passes, pass)
	}
	return passes[1:], row{}, nil // the first pass is the warm-up
}

// slice begins calls for sliceTime. The clock stops when all have ended.
func (c contender) slice(ctx context.Context, l sliceLoad) (cells, error) {
	payload := bytes.Repeat([]byte("x"), l.size)
	var calls atomic.Int64
	used, began := runTime(c.pids), time.Now()
	err := sideBySide(ctx, l.callers, func(ctx context.Context, caller int) error {
		for done := false; !done; done = time.Since(began) >= sliceTime {
			answer, err := c.call(ctx, caller, payload)
			if err != nil {
				return err
			}
			if len(answer) != len(payload) {
				return fmt.Errorf("an answer has %d bytes", len(answer))
			}
			calls.Add(1)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	took, n := time.Since(began), float64(calls.Load())
	return l.cells(n/took.Seconds(), (runTime(c.pids)-used)/n), nil
}

// bestBaseline is the name of the row that says which rates the shares refer to.
const bestBaseline = "*1.00 in calls a second*"

// withShares returns the results as the table shows them. In each column of shares, the rates are divided by those
// of the baseline with the highest median, pair by pair. The row bestBaseline has that baseline's rates.
func (t table) withShares(r results) results {
	if t.paired == nil {
		return r
	}
	rates := r.values
	r.values = maps.Clone(rates)
	for _, c := range t.paired.shares {
		var best []float64
		for _, of := range t.rows {
			own := rates[[2]string{of.name, c.title}]
			if of.baseline && (len(best) == 0 || median(own) > median(best)) {
				best = own
			}
		}
		if best == nil { // no round has succeeded
			continue
		}
		for _, of := range t.rows {
			at := [2]string{of.name, c.title}
			r.values[at] = quotients(rates[at], best)
		}
		r.values[[2]string{bestBaseline, c.title}] = best
	}
	return r
}

// listedRows returns the rows that the table shows.
func (t table) listedRows() []row {
	rows := slices.DeleteFunc(slices.Clone(t.rows), func(r row) bool { return r.unlisted })
	if t.paired != nil && len(t.paired.shares) > 0 {
		rows = append(rows, row{name: bestBaseline})
	}
	return rows
}
