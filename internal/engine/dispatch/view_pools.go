package dispatch

import (
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/shell"
)

// These describe calls and workers; see the packages balance and measure.
type (
	CallOutcome   = measure.CallOutcome
	Concern       = balance.Concern
	ProblemKind   = balance.ProblemKind
	Rank          = balance.Rank
	RecentError   = balance.RecentError
	WorkerFigures = balance.WorkerFigures
)

// These are the details of a PoolProblem.
type (
	Overloaded     = balance.Overloaded
	TooManySlots   = balance.TooManySlots
	ReachedMaxWait = balance.ReachedMaxWait
	Unserved       = balance.Unserved
	WorkerFailing  = balance.WorkerFailing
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

// ProblemKinds returns the kinds of a PoolProblem, in the order in which they are listed.
func ProblemKinds() []ProblemKind { return balance.ProblemKinds() }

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

// PoolProblem is something that is wrong with a function's pool now, with the words that the log has for it.
type PoolProblem struct {
	Kind     ProblemKind
	Function string
	Advice
	// LastError is that of a failing worker or function; nil if it is no longer kept.
	LastError *RecentError
	// LimitsInFile says that no command can change the function's limits.
	LimitsInFile bool

	// At most one of these has the details, as Kind says.
	Overloaded     *Overloaded
	TooManySlots   *TooManySlots
	ReachedMaxWait *ReachedMaxWait
	Unserved       *Unserved
	WorkerFailing  *WorkerFailing
}

// describe sets the advice and the details.
func (p *PoolProblem) describe(warning balance.Warning) {
	p.Advice = adviceFor(warning, p.LimitsInFile)
	switch w := warning.(type) {
	case Overloaded:
		p.Overloaded = &w
	case TooManySlots:
		p.TooManySlots = &w
	case ReachedMaxWait:
		p.ReachedMaxWait = &w
	case Unserved:
		p.Unserved = &w
	case WorkerFailing:
		p.WorkerFailing = &w
	}
}

// maxProblemsOfAKind limits the result of PoolProblems, and so the series of metrics.
const maxProblemsOfAKind = 100

// PoolProblems returns the problems of all pools, by kind and function. more says that some are missing.
func (d *Dispatcher) PoolProblems() (all []PoolProblem, more bool) {
	d.mu.Lock()
	problems, more := d.state.Pools.Problems(d.now(), maxProblemsOfAKind)
	for _, p := range problems {
		_, inFile := d.limits.file[p.Function]
		all = append(all, PoolProblem{Kind: p.Kind, Function: p.Function, LastError: p.LastError, LimitsInFile: inFile})
	}
	d.mu.Unlock()
	for i := range all {
		all[i].describe(problems[i].Warning)
	}
	return all, more
}

// Advice describes some trouble for people.
type Advice struct{ Trouble, Remedy string }

// Command returns the command in the remedy, or "".
func (a Advice) Command() string {
	_, quoted, _ := shell.CutCommand(a.Remedy)
	if quoted == "" {
		return ""
	}
	return quoted[1 : len(quoted)-1]
}
