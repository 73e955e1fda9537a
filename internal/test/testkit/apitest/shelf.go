package apitest

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Shelf is a backend that keeps durable tasks in a map and does not run them: the test
// sets their outcomes.
type Shelf struct {
	*dispatch.Dispatcher
	mu      sync.Mutex
	records map[string]*task.Record
	Paused  map[string]bool
	Batches [][]dispatch.Enqueuing
	Waiting atomic.Int32     // calls of WaitTask in progress
	changed chan struct{}    // closed and replaced when a record changes
	broken  error            // the error of all methods that need the store
	Refuses map[string]error // by task_id
}

// NewShelf returns an empty Shelf. Its Dispatcher is set by Wrap.
func NewShelf() *Shelf {
	return &Shelf{records: map[string]*task.Record{}, Paused: map[string]bool{}, changed: make(chan struct{}), Refuses: map[string]error{}}
}

// Wrap returns the Shelf as a decorator of d.
func (k *Shelf) Wrap(d *dispatch.Dispatcher) api.Backend {
	k.Dispatcher = d
	return k
}

// Info implements api.Backend.
func (k *Shelf) Info() dispatch.Info {
	info := k.Dispatcher.Info()
	info.Store, info.Durable, info.StoreError = "shelf", true, k.Breaks(nil)
	return info
}

// Breaks makes all methods that need the store fail with err until it is called with nil.
// It returns the error that they return.
func (k *Shelf) Breaks(err error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil {
		k.broken = err
	}
	return k.broken
}

// Enqueue implements api.Backend.
func (k *Shelf) Enqueue(ctx context.Context, batch []dispatch.Enqueuing) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range batch {
		b := &batch[i]
		if b.Task.ID == "" {
			b.Task.ID = "made-" + string(rune('a'+len(k.records)))
		}
		old := k.records[b.Task.ID]
		switch {
		case ctx.Err() != nil:
			b.Err = ctx.Err()
		case k.Refuses[b.Task.ID] != nil:
			b.Err = k.Refuses[b.Task.ID]
		case k.broken != nil:
			b.Err = k.broken
		case old != nil && old.Fingerprint != b.Task.Fingerprint:
			b.Err = dispatch.ErrIDConflict
		case old != nil:
			b.Existed = true
		default:
			k.records[b.Task.ID] = &task.Record{Task: b.Task, State: task.Queued, Enqueued: time.Now()}
		}
	}
	k.Batches = append(k.Batches, slices.Clone(batch))
}

// Put stores a record unchanged.
func (k *Shelf) Put(r *task.Record) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.records[r.ID] = r
	close(k.changed)
	k.changed = make(chan struct{})
}

// get returns a record, and a channel that is closed when any record changes.
func (k *Shelf) get(ctx context.Context, id string) (*task.Record, <-chan struct{}, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := k.records[id]
	switch {
	case k.broken != nil:
		return nil, nil, k.broken
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case r == nil:
		return nil, nil, dispatch.ErrTaskNotFound
	}
	return r, k.changed, nil
}

// Task implements api.Backend.
func (k *Shelf) Task(ctx context.Context, id string) (*task.Record, error) {
	r, _, err := k.get(ctx, id)
	return r, err
}

// WaitTask implements api.Backend.
func (k *Shelf) WaitTask(ctx context.Context, id string) (*task.Record, error) {
	k.Waiting.Add(1)
	defer k.Waiting.Add(-1)
	for {
		r, changed, err := k.get(ctx, id)
		if err != nil || r.State.Terminal() {
			return r, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return r, nil
		}
	}
}

// CancelTask implements api.Backend.
func (k *Shelf) CancelTask(ctx context.Context, id string) (*task.Record, error) {
	r, _, err := k.get(ctx, id)
	if err != nil || r.State.Terminal() {
		return r, err
	}
	c := r.Clone()
	c.State, c.Finished = task.Cancelled, time.Now()
	k.Put(c)
	return c, nil
}

// RetryTask implements api.Backend.
func (k *Shelf) RetryTask(ctx context.Context, id string, _ dispatch.RetryOptions) (*task.Record, error) {
	r, _, err := k.get(ctx, id)
	if err != nil {
		return nil, err
	}
	if !r.State.Terminal() || r.State == task.Succeeded {
		return nil, dispatch.ErrNotFinished
	}
	c := r.Clone()
	c.State = task.Queued
	k.Put(c)
	return c, nil
}

// ListTasks implements api.Backend.
func (k *Shelf) ListTasks(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.broken != nil {
		return nil, "", k.broken
	}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(k.records))) {
		r := k.records[id]
		if q.Before != "" && id >= q.Before || q.State != task.None && r.State != q.State || q.Function != "" && r.Function != q.Function {
			continue
		}
		if len(page) == q.Limit {
			return page, page[len(page)-1].ID, nil
		}
		page = append(page, *r)
	}
	return page, "", nil
}

// ExplainTask implements api.Backend.
func (k *Shelf) ExplainTask(ctx context.Context, id string) (*dispatch.Explanation, error) {
	r, _, err := k.get(ctx, id)
	if err != nil {
		return nil, err
	}
	return &dispatch.Explanation{Record: r, Workers: 2, Slots: 8, FreeSlots: 0, Position: 3, LastHeard: -1}, nil
}

// PauseFunction implements api.Backend.
func (k *Shelf) PauseFunction(_ context.Context, name string, paused bool) (was bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.broken != nil {
		return false, k.broken
	}
	was, k.Paused[name] = k.Paused[name], paused
	return was, nil
}

// DrainWorker implements api.Backend.
func (k *Shelf) DrainWorker(workerID string) bool { return workerID == "w1" }

// Len returns the number of tasks.
func (k *Shelf) Len() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.records)
}

// SlowDisk is a dispatcher whose Enqueue blocks until a value is received from Written.
type SlowDisk struct {
	*dispatch.Dispatcher
	Begun, Written chan struct{}
}

// Enqueue implements api.Backend.
func (d *SlowDisk) Enqueue(ctx context.Context, _ []dispatch.Enqueuing) {
	d.Begun <- struct{}{}
	select {
	case <-d.Written:
	case <-ctx.Done():
	}
}
