package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// loneInterval is the mean time between two enqueues in the benchmark "lone", which measures the latency of single
	// jobs on an otherwise idle queue. It gives 20 jobs a second.
	loneInterval = 50 * time.Millisecond
	// loneJobs is how many jobs have their latency measured in one run of the benchmark.
	loneJobs = 200
	// leadJobs is how many unmeasured jobs run between the warm-up and the measured jobs. They give the database time
	// to finish background work that the warm-up has caused.
	leadJobs = 30
	// loneWarmup is the minimum number of jobs that warm up the queue under test before the measurement.
	loneWarmup = 100
)

// loneLoad tells a client to enqueue one job at a time.
type loneLoad struct {
	// Intervals has an entry for each job. The client enqueues job i at least Intervals[i] after it began to enqueue
	// the previous job.
	Intervals []time.Duration
	Size      int // the size of each job's payload, in bytes
}

// timedCall records when an enqueue call began and when it returned, on the machine's monotonic clock.
type timedCall struct{ Began, Ended time.Duration }

// newLoneLoad returns a schedule of enqueue calls. Their intervals vary at random around the mean, so that the calls
// don't synchronize with the polling of the queue under test.
func newLoneLoad(calls int, meanInterval time.Duration) loneLoad {
	l := loneLoad{Size: 100}
	for range calls {
		l.Intervals = append(l.Intervals, time.Duration((0.5+rand.Float64())*float64(meanInterval)))
	}
	return l
}

// timeEach enqueues one job after each of l.Intervals. It returns the start time and the end time of each enqueue.
func (l loneLoad) timeEach(ctx context.Context, enqueue func(payload []byte) error) (calls []timedCall, _ error) {
	payload := jobLoad{Size: l.Size}.payloads()
	began := machineClock()
	for _, interval := range l.Intervals {
		spend(ctx, max(began+interval-machineClock(), 0))
		began = machineClock()
		if err := enqueue(payload()); err != nil {
			return nil, err
		}
		calls = append(calls, timedCall{began, machineClock()})
	}
	return calls, nil
}

var (
	enqueueP50 = column{"enqueue, p50", duration}
	enqueueP99 = column{"enqueue, p99", duration}
	handlerP50 = column{"to handler, p50", duration}
	handlerP99 = column{"to handler, p99", duration}
)

// loneTable defines the benchmark of the latency of single jobs on an otherwise idle queue. That is the usual case for
// a job that a web request enqueues.
func loneTable(z scale) table {
	peer := func(name string, start starter, l library) row {
		return row{name: name, trials: []trial{loneTrial(start, l, z)}}
	}
	ours := func(name string, start starter, l library) row {
		r := peer(name, start, l)
		r.compared = true
		return r
	}
	return table{
		name: "lone", head: "language | system | syncs",
		columns: []column{enqueueP50, enqueueP99, handlerP50, handlerP99},
		rows: []row{
			{name: "Go | floor: gRPC and a file | always", trials: []trial{floorTrial(nil, z)}},
			ours("Go | Reparto | always", (*stage).balancer, repartoGo),
			peer("Go | JetStream | always", syncingJetStream, jetStreamGo),
			{name: "Go | floor: gRPC and an `INSERT` | always", trials: []trial{floorTrial((*stage).postgres, z)}},
			ours("Go | Reparto on PostgreSQL | always", cluster(1), repartoGo),
			peer("Go | River | always", (*stage).postgres, riverGo.withSlots(fewSlots)),
			ours("TypeScript | Reparto | always", (*stage).balancer, repartoNode),
			peer("TypeScript | BullMQ | every second", (*stage).redis, bullMQ),
			ours("TypeScript | Reparto on PostgreSQL | always", cluster(1), repartoNode),
			peer("TypeScript | pg-boss | always", (*stage).postgres, pgBoss),
			ours("Python | Reparto, threads | always", (*stage).balancer, repartoThreads),
			ours("Python | Reparto, asyncio | always", (*stage).balancer, repartoAsyncio),
			peer("Python | Celery on Redis | every second", (*stage).redis, celery),
		},
	}
}

// loneTrial returns a benchmark that measures the latency of single jobs, with one client and one worker process.
func loneTrial(start starter, l library, z scale) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		if err := start(s, ctx); err != nil {
			return nil, err
		}
		client, err := l.open(ctx, s, l)
		if err != nil {
			return nil, err
		}
		loads := loneLoads(l.warmup, z)
		c := config{Role: "worker", Kind: l.kind, Address: s.addresses[0], Workers: 1, Slots: l.slots}
		for _, load := range loads {
			c.ReportAfter = append(c.ReportAfter, len(load.Intervals))
		}
		worker, err := s.play(l.driver, c)
		if err != nil {
			return nil, err
		}
		if err := worker.expect("ready", nil); err != nil {
			return nil, err
		}
		var calls []timedCall
		var starts []time.Duration
		for _, load := range loads {
			calls, err = client.enqueueAlone(ctx, load)
			if err != nil {
				return nil, err
			}
			if err := worker.expect("starts", &starts); err != nil {
				return nil, err
			}
		}
		return loneCells(calls, starts)
	}
}

// loneLoads returns the three phases of the latency benchmark: a warm-up at full speed, some unmeasured jobs at the
// normal pace, and then the measured jobs.
func loneLoads(warmup int, z scale) []loneLoad {
	return []loneLoad{
		newLoneLoad(z.count(max(warmup, loneWarmup)), 0),
		newLoneLoad(leadJobs, loneInterval),
		newLoneLoad(z.count(loneJobs), loneInterval),
	}
}

// loneCells computes percentiles of two latencies: how long an enqueue takes, and how long it takes until the job's
// handler starts. starts[i] is the handler's start time for calls[i]. If `starts` is empty, the second latency is left
// out.
func loneCells(calls []timedCall, starts []time.Duration) (cells, error) {
	var enqueues, delays []time.Duration
	for _, call := range calls {
		enqueues = append(enqueues, call.Ended-call.Began)
	}
	measured := cells{enqueueP50.title: percentile(enqueues, 50), enqueueP99.title: percentile(enqueues, 99)}
	if len(starts) == 0 {
		return measured, nil
	}
	for i, started := range starts {
		delays = append(delays, started-calls[i].Began)
	}
	if least := slices.Min(delays); least <= 0 {
		return measured, fmt.Errorf("a handler started %v before its enqueue: a job ran twice, or clocks differ", -least)
	}
	measured[handlerP50.title], measured[handlerP99.title] = percentile(delays, 50), percentile(delays, 99)
	return measured, nil
}
