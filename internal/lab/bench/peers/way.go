package main

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// way is how a client submits tasks. call blocks until it has the result. send returns
// at once, and the result is passed to a resultFunc later. Each way has one of the two.
type way struct {
	call  func(ctx context.Context, slot int, payload []byte) ([]byte, error)
	send  func(slot int, payload []byte) error
	close func()
}

// resultFunc receives the result of a task that a slot has sent. It may send the slot's next
// task.
type resultFunc func(slot int, result []byte, err error)

// ways are the kinds of clients by name. close ends them. They report an error that
// occurs after opening with slot -1.
var ways = map[string]func(ctx context.Context, c config, onResult resultFunc) (way, error){
	"gearman":       openGearmanPipelined,
	"nats-blocking": openNATSBlocking,
	"nats-async":    openNATSAsync,
	"unary":         openUnary,
	"sdk":           openSDK,
	"sdk-func":      openSDKFunc,
}

// crafts are the kinds of workers by name. Each function runs one worker until ctx
// ends.
var crafts = map[string]func(ctx context.Context, c config, ready func()) error{
	"gearman":   workGearman,
	"jetstream": workJetStream,
	"nats":      workNATS,
	"river":     workRiver,
	"sdk":       workSDK,
}

const function = "echo"

// runWorker runs one or more workers in this process, each with its own connection.
func runWorker(ctx context.Context, c config, onResult say) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if len(c.ReportAfter) > 0 {
		c.starts = &startLog{report: onResult, loads: c.ReportAfter}
	}
	ready := make(chan struct{}, c.Workers)
	var wg sync.WaitGroup
	for range c.Workers {
		wg.Go(func() {
			var once sync.Once // a worker that reconnects reports again that it is ready
			err := crafts[c.Kind](ctx, c, func() { once.Do(func() { ready <- struct{}{} }) })
			if ctx.Err() == nil {
				cancel(fmt.Errorf("a worker has ended: %w", err))
			}
		})
	}
	for range c.Workers {
		select {
		case <-ready:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	onResult("ready", nil)
	wg.Wait()
	return context.Cause(ctx)
}

// queue holds the items that wait for one writer.
type queue[T any] struct {
	ready chan struct{}
	mu    sync.Mutex
	items []T
}

func newQueue[T any]() *queue[T] { return &queue[T]{ready: make(chan struct{}, 1)} }

func (q *queue[T]) put(item T) {
	q.mu.Lock()
	q.items = append(q.items, item)
	q.mu.Unlock()
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// drain sends the waiting items, at most most at a time, until ctx ends.
func (q *queue[T]) drain(ctx context.Context, most int, send func([]T) error) error {
	var items []T
	for {
		select {
		case <-q.ready:
		case <-ctx.Done():
			return nil
		}
		q.mu.Lock()
		items, q.items = q.items, items[:0]
		q.mu.Unlock()
		for rest := items; len(rest) > 0; {
			n := min(len(rest), most)
			if err := send(rest[:n]); err != nil {
				return err
			}
			rest = rest[n:]
		}
		clear(items)
	}
}

// spend waits for d, or until ctx ends.
func spend(ctx context.Context, d time.Duration) {
	if d == 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
