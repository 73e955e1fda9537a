package main

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// jobLoad is a number of durable tasks, and how a client enqueues them.
type jobLoad struct {
	Calls, InFlight int
	Batch           int // tasks in a call; above 1, the client uses its bulk call
	Size            int // of a payload
}

func (l jobLoad) tasks() int { return l.Calls * l.Batch }

// lasting returns the load with as many calls as take d, at a rate of tasks a second.
func (l jobLoad) lasting(d time.Duration, rate float64) jobLoad {
	l.Calls = max(int(math.Round(rate*d.Seconds()/float64(l.Batch))), 1)
	return l
}

// jobClient is the client of a system for durable tasks.
type jobClient interface {
	// enqueue returns once all tasks are acknowledged.
	enqueue(context.Context, jobLoad) error
	// enqueueAlone enqueues one task at a time, and returns the times of the calls.
	enqueueAlone(context.Context, loneLoad) ([]timedCall, error)
	// finished reports whether all tasks are done, of which total have been enqueued.
	finished(ctx context.Context, total int) (bool, error)
}

// library is a system's client and worker in one language.
type library struct {
	driver driver
	kind   string
	open   func(context.Context, *stage, library) (jobClient, error)
	slots  int // see config.Slots
	warmup int // lone calls before those that are timed; Node compiles their path only after thousands
}

func (l library) withSlots(slots int) library {
	l.slots = slots
	return l
}

// The slots of each worker on PostgreSQL.
const (
	manySlots = 2000 // as in River's own benchmark; the workers have room for all tasks in flight
	fewSlots  = 512  // Reparto's default; most tasks of bulk calls wait
)

var (
	repartoGo      = library{driver: self, kind: "sdk", open: openReparto}
	jetStreamGo    = library{driver: self, kind: "jetstream", open: openJetStream}
	riverGo        = library{driver: self, kind: "river", open: openRiver}
	repartoNode    = library{driver: node("jobs.mjs"), kind: "reparto", open: openRepartoScript, warmup: 3000}
	bullMQ         = library{driver: node("jobs.mjs"), kind: "bullmq", open: openScript, warmup: 3000}
	pgBoss         = library{driver: node("jobs.mjs"), kind: "pg-boss", open: openScript, warmup: 3000}
	repartoThreads = library{driver: python("jobs.py"), kind: "threads", open: openRepartoScript}
	repartoAsyncio = library{driver: python("jobs.py"), kind: "asyncio", open: openRepartoScript}
	celery         = library{driver: python("jobs.py"), kind: "celery", open: openScript}
)

// jobSystem is one row of the table of durable tasks.
type jobSystem struct {
	name  string
	start starter
	library
	load jobLoad // about 1.5 s of work; the warm-up finds out how many calls fill the window
}

var (
	toDone   = column{"to done", count}
	enqueued = column{"only enqueued", count}
)

// The rows that the README uses too.
const (
	ourBulk   = "Go | Reparto on PostgreSQL, `EnqueueAll` | always"
	riverBulk = "Go | River, `InsertManyFast` | always"
)

func jobsTable(z scale) table {
	const (
		onFile       = "Go | Reparto | always"
		jetStream    = "Go | JetStream | every 2 minutes"
		onPostgres   = "Go | Reparto on PostgreSQL | always"
		ourBacklog   = "Go | Reparto on PostgreSQL, `EnqueueAll`, backlog | always"
		riverBacklog = "Go | River, `InsertManyFast`, backlog | always"
		typeScript   = "TypeScript | Reparto | always"
		threads      = "Python | Reparto, threads | always"
		asyncio      = "Python | Reparto, asyncio | always"
	)
	compared := []string{onFile, onPostgres, ourBacklog, typeScript, threads, asyncio}
	single := func(tasks int) jobLoad { return jobLoad{z.count(tasks), 1024, 1, 100} }
	bulk := func(tasks int) jobLoad { return jobLoad{z.count(tasks / 1000), 4, 1000, 100} }
	t := table{name: "jobs", head: "language | system | syncs", columns: []column{toDone, enqueued}}
	for _, j := range []jobSystem{
		{onFile, (*stage).balancer, repartoGo, single(90_000)},
		{jetStream, natsServer(`jetstream { store_dir: "data" }`), jetStreamGo, single(90_000)},
		{"Go | JetStream | always", syncingJetStream, jetStreamGo, single(3000)},
		{onPostgres, cluster(1), repartoGo.withSlots(manySlots), single(30_000)},
		{"Go | Reparto on PostgreSQL, 3 balancers | always", cluster(3), repartoGo.withSlots(manySlots), single(30_000)},
		{"Go | River | always", (*stage).postgres, riverGo.withSlots(manySlots), single(4000)},
		{ourBulk, cluster(1), repartoGo.withSlots(manySlots), bulk(30_000)},
		{riverBulk, (*stage).postgres, riverGo.withSlots(manySlots), bulk(30_000)},
		{ourBacklog, cluster(1), repartoGo.withSlots(fewSlots), bulk(30_000)},
		{riverBacklog, (*stage).postgres, riverGo.withSlots(fewSlots), bulk(30_000)},
		{typeScript, (*stage).balancer, repartoNode, single(20_000)},
		{"TypeScript | BullMQ | every second", (*stage).redis, bullMQ, single(10_000)},
		{"TypeScript | Reparto, `enqueueAll` | always", (*stage).balancer, repartoNode, bulk(20_000)},
		{"TypeScript | BullMQ, `addBulk` | every second", (*stage).redis, bullMQ, bulk(10_000)},
		{threads, (*stage).balancer, repartoThreads, single(3000)},
		{"Python | Celery on Redis | every second", (*stage).redis, celery, single(1200)},
		{asyncio, (*stage).balancer, repartoAsyncio, single(15_000)},
	} {
		try := func(ctx context.Context, s *stage) (cells, error) { return j.trial(ctx, s, z) }
		t.rows = append(t.rows, row{name: j.name, trials: []trial{try}, compared: slices.Contains(compared, j.name)})
	}
	return t
}

// jobRun is a system whose servers, client and workers have started.
type jobRun struct {
	jobClient
	workers  []*process
	total    int     // tasks so far
	warmRate float64 // tasks a second at the end of the warm-up
}

// begin starts the system, and warms it up for at least that time, and with at least a fifth of its load.
func (j jobSystem) begin(ctx context.Context, s *stage, warmup time.Duration) (r *jobRun, err error) {
	if err := j.start(s, ctx); err != nil {
		return nil, err
	}
	r = &jobRun{}
	if r.jobClient, err = j.open(ctx, s, j.library); err != nil {
		return nil, err
	}
	if r.workers, err = s.hire(j.driver, config{Kind: j.kind, Workers: 1, Slots: j.slots}); err != nil {
		return nil, err
	}
	part := j.load
	part.Calls = max(part.Calls/5, 1)
	end := time.Now().Add(warmup)
	for {
		r.warmRate, err = part.rate(ctx, r.work)
		if err != nil || !time.Now().Before(end) {
			return r, err
		}
		part = part.lasting(max(time.Until(end), warmup/4), r.warmRate)
	}
}

// work enqueues a load, and waits until it is done.
func (r *jobRun) work(ctx context.Context, l jobLoad) error {
	if err := r.enqueue(ctx, l); err != nil {
		return err
	}
	for r.total += l.tasks(); ctx.Err() == nil; spend(ctx, 10*time.Millisecond) {
		if done, err := r.finished(ctx, r.total); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (j jobSystem) trial(ctx context.Context, s *stage, z scale) (cells, error) {
	r, err := j.begin(ctx, s, z.time(warmupTime))
	if err != nil {
		return nil, err
	}
	rate, err := j.load.lasting(z.time(windowTime), r.warmRate).rate(ctx, r.work)
	if err != nil {
		return nil, err
	}
	measured := cells{toDone.title: rate}
	for _, w := range r.workers {
		w.end()
	}
	rate, err = j.load.lasting(z.time(windowTime/2), rate).rate(ctx, r.enqueue)
	if err != nil {
		return measured, err
	}
	measured[enqueued.title] = rate
	return measured, nil
}

// rate returns how many tasks of the load do handles in a second.
func (l jobLoad) rate(ctx context.Context, do func(context.Context, jobLoad) error) (float64, error) {
	began := time.Now()
	err := do(ctx, l)
	return float64(l.tasks()) / time.Since(began).Seconds(), err
}

// each makes the calls of a load, from a goroutine for each call in flight.
func (l jobLoad) each(call func(caller int) error) error {
	var begun atomic.Int64
	var callers errgroup.Group
	for caller := range l.InFlight {
		callers.Go(func() (err error) {
			for err == nil && begun.Add(1) <= int64(l.Calls) {
				err = call(caller)
			}
			return err
		})
	}
	return callers.Wait()
}

// payloads returns a source of payloads that a store can't compress, neither alone nor together
// with their neighbours. It may be called concurrently.
func (l jobLoad) payloads() func() []byte {
	const different = 1024
	all := make([]byte, different*l.Size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(all) // never fails
	var n atomic.Int64
	return func() []byte { return all[int(n.Add(1)%different)*l.Size:][:l.Size] }
}
