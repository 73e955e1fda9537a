// Package scheduler runs the schedules of a balancer. The store is their only state: each step
// reads a schedule, lets package schedule decide, and writes the result on the condition that
// the stored schedule has not changed. The task of a run is part of that write. Several
// balancers may therefore run the same schedules without a leader; Options.Rank only saves work.
//
//	s := scheduler.New(backend, makeTask, scheduler.Options{})
//	go s.Run(ctx)
//	stored, err := s.Put(ctx, definition, scheduler.PutOptions{})
package scheduler

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// Settings stores schedules; dispatch.Dispatcher describes the methods.
type Settings interface {
	ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error)
	SwapSetting(ctx context.Context, s *task.Swap) error
}

// Backend stores schedules and runs their tasks; dispatch.Dispatcher describes the methods.
type Backend interface {
	Settings
	Enqueue(ctx context.Context, batch []dispatch.Enqueuing)
	Task(ctx context.Context, id string) (*task.Record, error)
	ExplainTask(ctx context.Context, id string) (*dispatch.Explanation, error)
	CancelTask(ctx context.Context, id string) (*task.Record, error)
	Watch(w dispatch.Waiter, ids []string) (absent []string)
	StoredStates(ctx context.Context, ids []string) (map[string]task.State, error)
}

// MakeTask returns the valid durable task of a run. If it fails, the run is skipped.
type MakeTask func(*schedule.Definition, schedule.Run) (task.Task, error)

// Defaults of Options.
const (
	DefaultGrace        = 10 * time.Second
	DefaultMaxSchedules = 1000
	DefaultMaxBytes     = 64 << 10
)

// Options configure a Scheduler. The zero value of each field means its default.
type Options struct {
	// Grace is how late a tick may be before it counts as missed.
	Grace time.Duration
	// MaxSchedules limits the number of schedules. Balancers that share a store may exceed it
	// by the schedules that they create within the same second.
	MaxSchedules int
	// MaxBytes limits the template of a task, which is written again with each run.
	MaxBytes int
	// Delay must be set if balancers share the store. It returns how long this one leaves a
	// tick for the function to others that are better placed to run it.
	Delay func(function string) time.Duration
	// Rank divides the schedules of a function among these balancers. Its result returns how many
	// go before this one for a schedule. Neither may block. Default: none does.
	Rank func(function string) func(id string) int
	// Serves reports whether a task that this balancer enqueues would find a worker here. If so, it
	// recalls a task from a balancer without one. It must not block. Default: none would.
	Serves func(function string) bool
	// Now reads the wall clock. Default: time.Now.
	Now func() time.Time
	// Log receives a line for every event that an operator may act on. Default: none.
	Log *slog.Logger
}

// Scheduler runs schedules. All methods may be called concurrently.
type Scheduler struct {
	opt      Options
	backend  Backend
	makeTask MakeTask
	zones    sync.Map      // *time.Location by name
	planned  chan struct{} // wakes Run
	outdated chan struct{} // wakes runLoads

	// mu guards what follows. The dispatcher takes it under its own mutex, so the backend must
	// not be called under it.
	mu       sync.Mutex
	agenda   schedule.Agenda
	known    map[string]*Stats        // of the schedules that exist
	loaded   bool                     // known is complete
	locks    map[string]chan struct{} // of schedules that are being changed; closed afterwards
	stepping map[string]bool          // schedules with a step under way, and whether another is due
	away     int                      // steps that may wait for another balancer
	watched  map[string]bool          // unfinished tasks whose end the backend will report
	file     *[]schedule.Definition   // has yet to be stored; nil: nothing
}

// New returns a Scheduler. Ticks enqueue tasks only while Run runs.
func New(b Backend, makeTask MakeTask, o Options) *Scheduler {
	o.Grace, o.MaxSchedules, o.MaxBytes = cmp.Or(o.Grace, DefaultGrace), cmp.Or(o.MaxSchedules, DefaultMaxSchedules), cmp.Or(o.MaxBytes, DefaultMaxBytes)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return &Scheduler{
		opt: o, backend: b, makeTask: makeTask, planned: make(chan struct{}, 1), outdated: make(chan struct{}, 1),
		known: map[string]*Stats{}, locks: map[string]chan struct{}{}, stepping: map[string]bool{}, watched: map[string]bool{},
	}
}

// Now returns the time of the wall clock, without a monotonic reading.
func (s *Scheduler) Now() time.Time { return s.opt.Now().Round(0) }

// Zone is time.LoadLocation with a cache.
func (s *Scheduler) Zone(name string) (*time.Location, error) {
	if zone, ok := s.zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	zone, err := time.LoadLocation(name)
	if err == nil {
		s.zones.Store(name, zone)
	}
	return zone, err
}

const (
	// maxSteps is how many schedules take a step at a time. They share writes to the store.
	maxSteps = 64
	// clockCheck is the longest sleep. Timers do not notice that the wall clock was set.
	clockCheck = time.Second
	// retryPause is the wait after an error.
	retryPause = time.Second
	// pollPause is how often the store is asked for tasks that another balancer holds.
	pollPause = 5 * time.Second
	// loadPause is how often a shared store is read without an announcement.
	loadPause = 30 * time.Second
)

// Run runs the schedules until ctx ends, and then waits for the writes under way.
func (s *Scheduler) Run(ctx context.Context) {
	if !s.loadUntilDone(ctx) { // first, so that no schedule runs that the file has lost
		return
	}
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.runLoads(ctx) })
	if s.opt.Rank != nil {
		running.Go(func() { s.runRanking(ctx) })
	}
	timer := time.NewTimer(clockCheck)
	defer timer.Stop()
	for last := s.Now(); ctx.Err() == nil; {
		now := s.Now()
		if now.Before(last) { // retries must not wait until the clock is where it was
			s.planAll()
		}
		last = now
		ids, sleep := s.takeDue(now)
		for _, id := range ids {
			running.Go(func() { s.stepDue(ctx, id) })
		}
		timer.Reset(sleep)
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-s.planned:
		}
	}
}

// takeDue returns the schedules for which stepDue must be called, and the time until more may
// be due.
func (s *Scheduler) takeDue(now time.Time) (ids []string, sleep time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.stepping)-s.away < maxSteps {
		id, at, ok := s.agenda.First()
		if !ok {
			break
		}
		if at.After(now) {
			return ids, min(at.Sub(now), clockCheck)
		}
		s.agenda.Remove(id)
		_, busy := s.stepping[id]
		if s.stepping[id] = busy; !busy {
			ids = append(ids, id)
		}
	}
	return ids, time.Hour // the end of a step, or a new plan, wakes Run
}

func (s *Scheduler) stepDue(ctx context.Context, id string) {
	s.step(ctx, id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stepping[id] {
		s.agenda.Add(id, s.Now())
	}
	delete(s.stepping, id)
	loop.Wake(s.planned)
}

// stepAside takes a step out of maxSteps until back is called, so that a balancer that does not answer
// delays only its own schedules.
func (s *Scheduler) stepAside() (back func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.away++
	loop.Wake(s.planned)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.away--
	}
}

// plan makes a schedule take a step at the given time, or earlier. A needless step changes
// nothing.
func (s *Scheduler) plan(id string, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.agenda.Add(id, at)
	loop.Wake(s.planned)
}

func (s *Scheduler) planAll() {
	for id := range s.Stats() {
		s.plan(id, s.Now())
	}
}

// lock waits until no other goroutine changes the schedule.
func (s *Scheduler) lock(ctx context.Context, id string) (unlock func(), err error) {
	for {
		s.mu.Lock()
		other := s.locks[id]
		if other == nil {
			s.locks[id] = make(chan struct{})
			s.mu.Unlock()
			return func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				close(s.locks[id])
				delete(s.locks, id)
			}, nil
		}
		s.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
