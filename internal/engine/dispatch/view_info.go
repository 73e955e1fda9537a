package dispatch

import (
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/crashloop"
	"reparto/internal/engine/problem"
)

// FunctionInfo describes a function at one moment.
type FunctionInfo = balance.FunctionInfo

// Counts are the totals of a balancer.
type Counts = balance.Counts

// FailingPool describes the workers that are failing for one function.
type FailingPool = balance.FailingPool

// FailingStreak is after how many errors or timeouts in a row a worker is failing.
const FailingStreak = balance.FailingStreak

// WorkerInfo describes a connected worker at one moment.
type WorkerInfo struct {
	balance.SessionInfo
	LastHeard time.Duration // how long ago
}

// Info describes the balancer at one moment.
type Info struct {
	balance.Counts
	Cold     int // the tasks that are only in the store
	ID       string
	Uptime   time.Duration
	Draining bool
	// WorkerDraining and Handlers describe the workers in the balancer's own process; see balance.Process.
	WorkerDraining bool
	Handlers       int
	// Unclaimed is balance.State.Unclaimed.
	Unclaimed int
	// Store describes the store of durable tasks. StoreError is why it rejects new tasks,
	// or nil.
	Store      string
	Durable    bool // whether there is a store
	StoreError error
	// Room says how much the balancer can adopt.
	Room AdoptionRoom
	// Stalls say why tasks wait for the balancer itself.
	Stalls []problem.Stall
}

// Info returns the balancer's totals.
func (d *Dispatcher) Info() Info {
	d.mu.Lock()
	defer d.mu.Unlock()
	info := Info{
		Counts: d.state.Counts(), Cold: d.state.Cold(), Room: d.state.AdoptionRoom(),
		Stalls: append(d.problems.Stalls(), problem.Stalls(d.runs.memoryStalls())...),
		ID:     d.id, Uptime: d.now().Sub(d.clock.started.Round(0)), Draining: d.phase.draining,
		Store: d.opt.StoreName, Durable: d.opt.Store != nil,
		WorkerDraining: d.state.Process.Draining(), Handlers: d.state.Process.Handlers(),
		Unclaimed: d.state.Unclaimed(),
	}
	info.AddStoreError(d.health.notAccepting())
	return info
}

// Problems returns the board on which all parts of the balancer report what is wrong.
func (d *Dispatcher) Problems() *problem.Board { return &d.problems }

// Check returns an error if the state breaks an invariant; see balance.State.Check.
func (d *Dispatcher) Check() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Check()
}

// Functions returns at most limit functions in the order of their names, starting after
// the given name.
func (d *Dispatcher) Functions(after string, limit int) []FunctionInfo {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Functions(d.now(), after, limit)
}

// Latency summarizes durations of the last thirty to sixty seconds.
type Latency = measure.Latency

// Measure has the counters of one function, or of several together; see balance.Measure.
type Measure = measure.Measure

// Histogram counts durations; see measure.Histogram.
type Histogram = measure.Histogram

// HistogramSchema and HistogramOffset describe the buckets of a Histogram in the terms of
// Prometheus.
const (
	HistogramSchema = measure.HistogramSchema
	HistogramOffset = measure.HistogramOffset
)

// Measures is the result of Dispatcher.Measures, all taken at one moment.
type Measures struct {
	// Functions has the functions that are counted separately, in the order of their
	// names, and at the end one entry without a name for all others.
	Functions []Measure
	// Slots counts the slots of all workers that are not draining, and FreeSlots the free
	// ones.
	Slots, FreeSlots int
	// SessionsEnded counts the ended sessions by reason. It has an entry for each of
	// EndReasons.
	SessionsEnded map[EndReason]int64
	// FailingWorkers counts the workers that are failing for any function. Failing has up to maxMeasuredFailing pairs
	// of such a worker and function.
	FailingWorkers int
	Failing        []balance.FailingWorker
}

// maxMeasuredFailing limits the series that name a worker.
const maxMeasuredFailing = 100

// Measures returns the balancer's counters. It blocks the state while it copies them: at
// most a millisecond with 100 functions.
func (d *Dispatcher) Measures() (m Measures) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m.Functions = d.state.Measures(d.now())
	m.Slots, m.FreeSlots = d.state.Slots()
	m.SessionsEnded = d.sessions.endings()
	m.Failing, m.FailingWorkers = d.state.Failing.List(maxMeasuredFailing)
	return m
}

// Slots returns the number of slots of all workers that are not draining, and of free ones.
func (d *Dispatcher) Slots() (all, free int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Slots()
}

// CrashLoops returns the workers that are lost again and again.
func (d *Dispatcher) CrashLoops() []crashloop.Loop {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessions.loops.Loops(d.now())
}

// maxRunning is how many assignments are listed with each worker.
const maxRunning = 100

// Workers returns at most limit workers in the order of their IDs, starting after the
// given ID. If function is set, it returns only workers that offer it.
func (d *Dispatcher) Workers(function, after string, limit int) []WorkerInfo {
	now := d.now()
	d.mu.Lock()
	defer d.mu.Unlock()
	return workerInfos(now, d.state.Sessions(now, function, after, limit, maxRunning))
}

// workerInfos adds what only the dispatcher knows of sessions. The caller holds d.mu.
func workerInfos(now time.Time, sessions []balance.SessionInfo) (infos []WorkerInfo) {
	for _, s := range sessions {
		heard := s.Owner.(*session).heard()
		s.Owner = nil // internal to this package
		infos = append(infos, WorkerInfo{s, now.Sub(heard)})
	}
	return infos
}
