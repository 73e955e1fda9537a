// Package detect finds the problems that no part reports by itself, and puts them on the problem.Board.
//
//	m := detect.New(detect.Options{…})
//	go m.Run(ctx, nil) // writes the log
//	facts, cut := m.List()
//
// Most detectors read only memory, and run for each List. The survey reads the store, so it runs only on demand.
package detect

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/api/survey"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
	"reparto/internal/engine/problem"
	"reparto/internal/engine/scheduler"
	"reparto/internal/wire/loop"
)

// Balancer is what the detectors read; see dispatch.Dispatcher.
type Balancer interface {
	dispatch.SettingStore
	Problems() *problem.Board
	Facts() dispatch.Facts
	Info() dispatch.Info
	FunctionLimits(name string) (l task.FunctionLimits, inFile bool)
}

// Options configures a Monitor. All fields are required, except Payloads and those of Neighbours.
type Options struct {
	Balancer   Balancer
	Neighbours Neighbours
	Services   survey.Services
	Store      Store
	Payloads   *payloads.Payloads
	// IsRelayed reports whether a function is a gRPC method whose calls go to the route of its service.
	IsRelayed func(function string) bool
	// Schedules returns what the scheduler has in memory.
	Schedules func() map[string]scheduler.Stats
	Log       *slog.Logger
}

// usualInterval is the time between two rounds of Run, unless the balancers have a short lease.
const usualInterval = 5 * time.Second

// Monitor runs the detectors. Its methods may be called concurrently.
type Monitor struct {
	o        Options
	interval time.Duration
	surveyor *surveyor
	roster   *rosterKeeper
	// hasDeadPool says that the last round has found a function whose calls or tasks lack a worker.
	hasDeadPool atomic.Bool

	mu     sync.Mutex // makes a round of the detectors one step, and guards what follows
	queues queueDetector
}

// New returns a Monitor.
func New(o Options) *Monitor {
	m := &Monitor{o: o, interval: usualInterval, roster: newRosterKeeper(o.Balancer)}
	if lease := o.Neighbours.Lease; lease > 0 {
		m.interval = min(m.interval, lease/3)
	}
	m.queues = queueDetector{balancer: o.Balancer, interval: m.interval}
	m.surveyor = &surveyor{o: &m.o, turn: make(chan struct{}, 1)}
	return m
}

// Facts returns those of the balancer, for the borders that add to them.
func (m *Monitor) Facts() dispatch.Facts { return m.o.Balancer.Facts() }

// List runs the detectors that read only memory, and returns problem.Board.List. It does not block.
func (m *Monitor) List() (all []problem.Fact, cut []problem.Kind) {
	m.detect()
	return m.o.Balancer.Problems().List()
}

// Survey searches the store for problems, which later lists have. It returns what it has read. An error is that of ctx.
func (m *Monitor) Survey(ctx context.Context, cluster bool) (*survey.Survey, error) {
	return m.surveyor.take(ctx, cluster)
}

// SaveRoster stores which functions have had workers, if Run has not done so yet. Call it when the balancer begins to
// stop. It blocks for the store, or until ctx ends.
func (m *Monitor) SaveRoster(ctx context.Context) { m.roster.update(ctx) }

// Run examines the balancer at intervals and writes the log, until ctx ends. Each round first calls the checks, which
// report to the Board themselves, and must not block for long. flags are problem.Log.Flags.
func (m *Monitor) Run(ctx context.Context, flags []string, checks ...func(late time.Duration)) {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { m.roster.run(ctx) })
	log := problem.Log{Board: m.o.Balancer.Problems(), To: m.o.Log, Flags: flags, HasRecovered: func(f problem.Fact) bool {
		return m.Facts().HasRecovered(f.Subject, f.Function)
	}}
	for began := time.Now(); loop.Sleep(ctx, m.interval); began = time.Now() {
		late := time.Since(began) - m.interval
		for _, check := range checks {
			check(late)
		}
		if m.o.Neighbours.Store != nil && m.hasDeadPool.Load() { // its last worker may have left another balancer
			m.roster.wantsNews.Store(true)
		}
		info := m.detect()
		log.Write(ctx)
		if !info.Draining {
			m.findWorkersElsewhere(ctx, info)
			m.surveyor.takeIfDue(ctx)
		}
	}
}

func (m *Monitor) detect() dispatch.Info {
	m.mu.Lock()
	defer m.mu.Unlock()
	found, info, facts := problem.Findings{}, m.o.Balancer.Info(), m.o.Balancer.Facts()
	nodes := m.o.Neighbours.nodes()
	detectHealth(found, info)
	m.o.Neighbours.detect(found, nodes)
	detectWorkers(found, facts)
	if m.o.Payloads != nil {
		detectRefusedUploads(found, m.o.Payloads)
	}
	if m.o.Payloads != nil && !m.o.Neighbours.HaveOwnStores {
		detectForeignObjects(found, m.o.Payloads)
	}
	for _, blocked := range facts.BlockedForMemory() {
		found.Add(blocked)
	}
	queues := m.queues.begin(found, nodes)
	for pool := range facts.Pools {
		detectPool(found, pool, m.o.Balancer)
		if pool.HasUnusedSettings && m.o.IsRelayed(pool.Function) {
			found.Add(relayedSettings(pool))
		}
		if !info.Draining { // its workers leave, and its queues go to the next balancer
			queues.detect(pool)
		}
	}
	queues.end(info)
	m.o.Balancer.Problems().SetDetected(found)
	m.hasDeadPool.Store(len(found[problem.Unserved])+len(found[problem.NoWorker]) > 0)
	if !info.Draining { // its workers only move to the next balancer
		loop.Wake(m.roster.due)
	}
	return info
}

// findWorkersElsewhere asks the other balancers for their workers, if this one lacks some that it can't reach there.
func (m *Monitor) findWorkersElsewhere(ctx context.Context, info dispatch.Info) {
	m.mu.Lock()
	functions, isDue := m.queues.question(info)
	m.mu.Unlock()
	if !isDue {
		return
	}
	found := m.o.Neighbours.findWorkers(ctx, functions, info.Sessions)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.queues.elsewhere = found
}
