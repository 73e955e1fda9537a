package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// system is a system that accepts durable tasks.
type system interface {
	// start starts the system without data, in a directory of its own.
	start(ctx context.Context, dir string) error
	// enqueue enqueues n tasks, with at most inFlight calls at a time, and returns once
	// all are acknowledged.
	enqueue(ctx context.Context, n, inFlight int, payload func() []byte) error
	// work does the same while three workers run the tasks, and returns once all are
	// done.
	work(ctx context.Context, n, inFlight int, payload func() []byte) error
	stop()
}

type contender struct {
	name string
	make func() system
	// fewer divides the number of tasks, for systems that would otherwise take minutes.
	fewer int
	// syncing describes when an acknowledged task is on disk.
	syncing string
	// missing returns what must be installed first, or "". It may be nil.
	missing func() string
}

// load is one row of the table.
type load struct {
	name     string
	n        int
	inFlight int
	size     int
	work     bool
}

func loads(scale int) []load {
	return []load{
		{"enqueue, 1 KiB, 1 in flight", 2_000 * scale, 1, 1024, false},
		{"enqueue, 1 KiB, 64 in flight", 40_000 * scale, 64, 1024, false},
		{"enqueue, 1 KiB, 1024 in flight", 100_000 * scale, 1024, 1024, false},
		{"enqueue to done, 1 KiB, 1024 in flight, 3 workers", 50_000 * scale, 1024, 1024, true},
	}
}

// durable runs the part for durable tasks of 1 KiB.
func (o options) durable(ctx context.Context) (document, []result, int) {
	systems := o.runnable(repartoFile, jetStreamDefault, jetStreamAlways, quorumQueue)
	results, failures := o.durableRounds(ctx, systems, loads(o.scale))
	if len(results) == 0 {
		return document{}, nil, failures
	}
	return durableDocument(systems, loads(o.scale), results), results, failures
}

// durableRounds measures each system under each selected load, in all rounds.
func (o options) durableRounds(ctx context.Context, contenders []contender, loads []load) (results []result, failures int) {
	rows := slices.DeleteFunc(slices.Clone(loads), func(l load) bool { return !o.points.MatchString(l.name) })
	debug.SetGCPercent(gcPercent) // this process is the client
	for round := range o.rounds {
		for _, l := range rows {
			for _, k := range rand.Perm(len(contenders)) {
				c := contenders[k]
				rate, err := one(ctx, c, l)
				if ctx.Err() != nil {
					return results, failures + 1
				}
				if err != nil {
					failures++
					complain("FAILED: %s: %s: %v", c.name, l.name, err)
					continue
				}
				results = append(results, result{"durable", c.name, l.name, round, sample{report: report{Rate: rate}}})
				complain("durable, round %d: %s: %s: %.0f/s", round+1, c.name, l.name, rate)
			}
		}
	}
	return results, failures
}

// one runs one load on one system, which it starts without data.
func one(ctx context.Context, c contender, l load) (rate float64, err error) {
	dir, err := os.MkdirTemp("", "reparto-peers-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	syscall.Sync() // so that the disk is not busy with what the previous system has left
	s := c.make()
	defer s.stop()
	if err := s.start(ctx, dir); err != nil {
		return 0, fmt.Errorf("start: %w", err)
	}
	if c.fewer > 1 {
		l.n = max(l.n/c.fewer, 2*l.inFlight, 200)
	}
	payload := noise(l.size)
	do, warm := s.enqueue, max(l.n/20, 1)
	if l.work {
		do = s.work
	}
	if err := do(ctx, warm, l.inFlight, payload); err != nil {
		return 0, fmt.Errorf("warm-up: %w", err)
	}
	began := time.Now()
	if err := do(ctx, l.n, l.inFlight, payload); err != nil {
		return 0, err
	}
	return float64(l.n) / time.Since(began).Seconds(), nil
}

// noise returns a source of payloads that a store can't compress, neither alone nor together
// with their neighbours. It may be called concurrently.
func noise(size int) func() []byte {
	const different = 1024
	all := make([]byte, different*size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(all) // never fails
	var n atomic.Int64
	return func() []byte { return all[int(n.Add(1)%different)*size:][:size] }
}

func durableDocument(contenders []contender, rows []load, results []result) document {
	head := []string{"load"}
	for _, c := range contenders {
		head = append(head, c.name)
	}
	d := document{
		title:   "durable tasks a second, and the rates of the others as multiples of Reparto's",
		details: grid{head: head}, summary: grid{head: head},
	}
	for _, l := range rows {
		long, short := []string{l.name}, []string{l.name}
		first := pick(results, contenders[0].name, l.name)
		for i, c := range contenders {
			switch of := pick(results, c.name, l.name); {
			case len(of) == 0:
				long, short = append(long, ""), append(short, "")
			case i == 0:
				long, short = append(long, spreadOf(values(of, rateOf), count)), append(short, count(medianOf(of, rateOf)))
			default:
				long = append(long, spreadOf(values(of, rateOf), count)+"; × "+ratio(of, first, rateOf))
				short = append(short, medianRatio(of, first))
			}
		}
		d.details.body, d.summary.body = append(d.details.body, long), append(d.summary.body, short)
	}
	return d
}
