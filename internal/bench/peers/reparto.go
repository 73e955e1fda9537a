package main

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// reparto is the balancer with its store in a directory. The SDK uses one blocked
// goroutine for each task in flight.
type reparto struct {
	onPostgres bool // and not in a directory
	database   *servers.Postgres
	dir        string
	address    string
	server     *process
	workers    []*process
	client     *client.Client
}

func (r *reparto) start(ctx context.Context, dir string) (err error) {
	r.dir = dir
	var flags []string
	if r.onPostgres {
		if r.database, err = startPostgres(ctx); err != nil {
			return err
		}
		flags = []string{"--store", r.database.URL("postgres")}
	}
	b, err := startBalancer(ctx, dir, flags...)
	if err != nil {
		return err
	}
	r.server, r.address = b.process, b.clients
	r.client, err = client.Dial(r.address)
	return err
}

// each calls do n times, from inFlight goroutines.
func each(n, inFlight int, do func() error) error {
	var left atomic.Int64
	left.Store(int64(n))
	var failed atomic.Pointer[error]
	var wg sync.WaitGroup
	for range inFlight {
		wg.Go(func() {
			for left.Add(-1) >= 0 && failed.Load() == nil {
				if err := do(); err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (r *reparto) enqueue(ctx context.Context, n, inFlight int, payload func() []byte) error {
	return each(n, inFlight, func() error {
		_, err := r.client.Enqueue(ctx, client.DurableTask{Function: "kept", Payload: payload()})
		return err
	})
}

func (r *reparto) work(ctx context.Context, n, inFlight int, payload func() []byte) error {
	for range 3 - len(r.workers) {
		p, err := startWorker(r.dir, config{Role: "reparto", Address: r.address})
		if err != nil {
			return err
		}
		r.workers = append(r.workers, p)
	}
	last := make([]string, min(n, inFlight)) // the other tasks were queued earlier and run first
	var count atomic.Int64
	err := each(n, inFlight, func() error {
		id, err := r.client.Enqueue(ctx, client.DurableTask{Function: "echo", Payload: payload()})
		if left := n - int(count.Add(1)); left < len(last) {
			last[left] = id
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, err := range r.client.WaitAll(ctx, last) {
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reparto) stop() {
	for _, w := range r.workers {
		w.end()
	}
	if r.client != nil {
		r.client.Close()
	}
	r.server.end()
	stopPostgres(r.database)
}

func repartoWorker(ctx context.Context, c config, onResult say) error {
	conn, err := grpc.NewClient(c.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	return worker.Run(ctx, conn, worker.Handlers{
		"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
	}, worker.Options{OnRegistered: func(worker.Registration) { onResult("ready", nil) }})
}
