package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/worker"
)

const poolResult = "done"

// device is what a worker of a bad day runs its calls on: one at a time, whether or not the caller still waits.
// With a cache, it runs batchSize at a time.
type device struct {
	fault fault
	busy  chan struct{} // holds a token during a call
	cache *cache        // may be nil
	stop  <-chan struct{}
}

// newDevices returns those of a pool. The last one has the fault. All calls return when ctx ends.
func newDevices(ctx context.Context, c config) []device {
	all := make([]device, poolSize)
	for i := range all {
		all[i] = device{busy: make(chan struct{}, 1), stop: ctx.Done()}
		if c.Caches {
			all[i].busy, all[i].cache = make(chan struct{}, batchSize), &cache{}
		}
	}
	all[poolSize-1].fault = c.Fault
	return all
}

func (d device) run(key string) ([]byte, error) {
	d.busy <- struct{}{}
	defer func() { <-d.busy }()
	result := poolResult
	if d.cache != nil && d.cache.use(key) {
		result = hitResult
	}
	var done <-chan time.Time
	switch d.fault {
	case noFault:
		done = time.After(callTime)
	case isSlow:
		done = time.After(slowdown * callTime)
	case failsAtOnce:
		return nil, errors.New("the device is lost")
	case freezes:
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP) // a process may always signal itself
	case hangs:
	}
	select {
	case <-done:
		return []byte(result), nil
	case <-d.stop:
		return nil, context.Canceled
	}
}

// ServeHTTP implements http.Handler.
func (d device) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	result, err := d.run(r.Header.Get(keyHeader))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(result) // the caller may have gone
}

// runSDKPool runs a worker of Reparto for each device of this process, and says "ready" for each.
func runSDKPool(ctx context.Context, c config, reply say) error {
	workers, ctx := errgroup.WithContext(ctx)
	var replying sync.Mutex
	registered := func(worker.Registration) {
		replying.Lock()
		defer replying.Unlock()
		reply("ready", nil)
	}
	for i, d := range newDevices(ctx, c)[c.FirstDevice:c.EndDevice] {
		workers.Go(func() error {
			conn, err := dial(c.Address)
			if err != nil {
				return err
			}
			defer conn.Close()
			handlers := worker.Handlers{poolFunction: func(_ context.Context, t worker.Task) ([]byte, error) {
				result, err := d.run(t.Key)
				if err != nil && c.Retries {
					err = worker.Retry(err, 0)
				}
				return result, err
			}}
			return worker.Run(ctx, conn, handlers, worker.Options{
				ID: fmt.Sprint("w", c.FirstDevice+i), Slots: c.Slots,
				OnRegistered: registered, Log: slog.New(slog.DiscardHandler),
			})
		})
	}
	return workers.Wait()
}

// runHTTPPool runs an HTTP server for each device of this process, and says "ready" with the address of each.
func runHTTPPool(ctx context.Context, c config, reply say) error {
	var servers sync.WaitGroup
	defer servers.Wait()
	for _, d := range newDevices(ctx, c)[c.FirstDevice:c.EndDevice] {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer func() { _ = l.Close() }()
		servers.Go(func() { _ = http.Serve(l, d) }) // fails when l is closed
		reply("ready", l.Addr().String())
	}
	<-ctx.Done()
	return nil
}
