package storetest

import (
	"context"
	"errors"
	"sync"

	"reparto/internal/core/task"
)

// Faulty forwards all calls to another store, and fails on request. Its methods may be
// called concurrently.
//
//	s := storetest.NewFaulty(memory.New())
//	s.Fail(err)  // each Write, until s.Fail(nil)
type Faulty struct {
	Store // the store without faults

	mu      sync.Mutex // guards what follows
	writes  int
	err     error
	after   bool // return err after the Write took effect
	gate    <-chan struct{}
	refuse  func(*task.Change) string
	reading func(ctx context.Context, id string) error
}

// NewFaulty returns a store that behaves like s.
func NewFaulty(s Store) *Faulty { return &Faulty{Store: s} }

// Fail makes each Write fail without an effect, until err is nil.
func (f *Faulty) Fail(err error) { f.fail(err, false) }

// FailAfter makes each Write fail after it took effect, until err is nil.
func (f *Faulty) FailAfter(err error) { f.fail(err, true) }

func (f *Faulty) fail(err error, after bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err, f.after = err, after
}

// Gate makes each Write wait until it receives from the returned channel or its context
// ends. Close the channel to let all writes continue.
func (f *Faulty) Gate() chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	gate := make(chan struct{})
	f.gate = gate
	return gate
}

// Refuse sets a function that returns why a change is refused, or "" to accept it.
func (f *Faulty) Refuse(reason func(*task.Change) string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refuse = reason
}

// OnGet sets a function that Get and GetMany call before they read a task. If it
// returns an error, they fail with it. nil removes the function.
func (f *Faulty) OnGet(reading func(ctx context.Context, id string) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reading = reading
}

// Writes returns the number of calls of Write, without those that ended at the gate.
func (f *Faulty) Writes() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.writes
}

// Break implements Backend.Break.
func (f *Faulty) Break(fault Fault) (mend func()) {
	broken := errors.New("the store is broken")
	switch fault {
	case Hangs:
		gate := f.Gate()
		return func() { close(gate) }
	case FailsAfter:
		f.FailAfter(broken)
	default:
		f.Fail(broken)
	}
	return func() { f.Fail(nil) }
}

// Write and the methods below implement Store.
func (f *Faulty) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	f.mu.Lock()
	gate := f.gate
	f.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	f.mu.Lock()
	f.writes++
	err, after, refuse := f.err, f.after, f.refuse
	f.mu.Unlock()
	if err != nil && !after {
		return nil, err
	}
	verdicts, failed := f.writeMost(ctx, changes, refuse)
	if err != nil {
		return nil, err
	}
	return verdicts, failed
}

// writeMost writes all changes that refuse accepts.
func (f *Faulty) writeMost(ctx context.Context, changes []task.Change, refuse func(*task.Change) string) ([]task.Verdict, error) {
	if refuse == nil {
		return f.Store.Write(ctx, changes)
	}
	verdicts := make([]task.Verdict, len(changes))
	var rest []task.Change
	var places []int // indexes of rest in changes
	for i := range changes {
		if why := refuse(&changes[i]); why != "" {
			verdicts[i] = task.Verdict{Code: task.Refused, Reason: why}
			continue
		}
		rest, places = append(rest, changes[i]), append(places, i)
	}
	on, err := f.Store.Write(ctx, rest)
	for i, v := range on {
		verdicts[places[i]] = v
	}
	return verdicts, err
}

func (f *Faulty) read(ctx context.Context, ids ...string) error {
	f.mu.Lock()
	reading := f.reading
	f.mu.Unlock()
	for _, id := range ids {
		if reading == nil {
			return nil
		}
		if err := reading(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

func (f *Faulty) Get(ctx context.Context, id string) (*task.Record, error) {
	if err := f.read(ctx, id); err != nil {
		return nil, err
	}
	return f.Store.Get(ctx, id)
}

func (f *Faulty) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	if err := f.read(ctx, ids...); err != nil {
		return nil, err
	}
	return f.Store.GetMany(ctx, ids)
}
