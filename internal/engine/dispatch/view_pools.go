package dispatch

import (
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
)

// These describe calls and workers; see the packages balance and measure.
type (
	CallOutcome   = measure.CallOutcome
	Concern       = balance.Concern
	StatusCount   = measure.StatusCount
	Rank          = balance.Rank
	RecentError   = balance.RecentError
	WorkerFigures = balance.WorkerFigures
)

// The outcomes of calls.
const (
	CallSucceeded  = measure.CallSucceeded
	CallRejected   = measure.CallRejected
	CallFailed     = measure.CallFailed
	CallTimedOut   = measure.CallTimedOut
	CallNotStarted = measure.CallNotStarted
	CallRefused    = measure.CallRefused
	CallerLeft     = measure.CallerLeft
	CallCancelled  = measure.CallCancelled
)

// CallRates has calls a second, by CallOutcome.
type CallRates = [measure.CallOutcomes]float64

// SumStatuses is measure.SumStatuses.
func SumStatuses(list []StatusCount) []StatusCount { return measure.SumStatuses(list) }

// Pool compares the workers of one function, and has the recent errors of its calls.
type Pool struct {
	// Workers are the worst of TotalWorkers; see balance.Pools.Workers.
	Workers      []WorkerInfo
	TotalWorkers int
	// Errors begins with the latest group.
	Errors []CallErrors
}

// CallErrors counts similar errors of a function's calls.
type CallErrors struct {
	Count    int64
	FirstAgo time.Duration
	Last     balance.RecentError
}

// Pool describes a function with at most limit of its workers.
func (d *Dispatcher) Pool(function string, limit int) (p Pool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	sessions, total := d.state.Pools.Workers(now, function, limit)
	p.Workers, p.TotalWorkers = workerInfos(now, sessions), total
	for _, g := range d.state.Pools.CallErrors(now, function) {
		last := balance.RecentError{Error: g.Latest, Ago: now.Sub(g.Last)}
		p.Errors = append(p.Errors, CallErrors{Count: g.Count, FirstAgo: now.Sub(g.First), Last: last})
	}
	return p
}
