// Package proxies tests balancers, clients and workers with the real HAProxy, Nginx and
// Caddy, and with the configurations in deploy/.
package proxies

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/engine/dispatch"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "worker"}}

func TestMain(m *testing.M) {
	testkit.Overlap(16)
	code := m.Run()
	binaries.Remove()
	if err := goleak.Find(); code == 0 && err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// startBalancer runs a balancer until the test ends, and returns its address.
func startBalancer(t *testing.T, o dispatch.Options) string {
	t.Helper()
	return startBalancerWith(t, server.Options{Dispatch: o})
}

func startBalancerWith(t *testing.T, o server.Options) string {
	t.Helper()
	o.Address, o.DrainTimeout = testkit.FreePort(t), time.Second
	s, err := server.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	if s.HTTPAddr() != nil {
		webs.Store(s.Addr().String(), s.HTTPAddr().String())
	}
	testkit.Background(t, s.Run)
	return s.Addr().String()
}

// crew is a worker in the test's process. Its function "echo" answers at once, "hold"
// after letGo is closed.
type crew struct {
	registered atomic.Int32
	began      chan string // payloads that hold has received
	letGo      chan struct{}

	mu   sync.Mutex
	runs map[string]int // number of runs by payload
}

// startCrew starts a worker that dials address as the command does, until the test
// ends.
func startCrew(t *testing.T, address string, o ...grpc.DialOption) *crew {
	t.Helper()
	c := &crew{began: make(chan string, 100), letGo: make(chan struct{}), runs: map[string]int{}}
	conn, err := grpc.NewClient(address, append(worker.DialOptions(nil), o...)...)
	if err != nil {
		t.Fatal(err)
	}
	ran := func(task worker.Task) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.runs[string(task.Payload)]++
	}
	handlers := worker.Handlers{
		"echo": func(_ context.Context, task worker.Task) ([]byte, error) {
			ran(task)
			return task.Payload, nil
		},
		"hold": func(ctx context.Context, task worker.Task) ([]byte, error) {
			ran(task)
			c.began <- string(task.Payload)
			select {
			case <-c.letGo:
				return task.Payload, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		},
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() {
		done <- worker.Run(ctx, conn, handlers, worker.Options{
			DrainTimeout: 100 * time.Millisecond,
			OnRegistered: func(worker.Registration) { c.registered.Add(1) },
		})
	}()
	t.Cleanup(func() {
		stop()
		<-done
		conn.Close()
	})
	testkit.Eventually(t, "the worker is registered", func() bool { return c.registered.Load() > 0 })
	return c
}

// most returns the task with the most runs, and their number.
func (c *crew) most() (n int, task string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, k := range c.runs {
		if k > n {
			n, task = k, p
		}
	}
	return n, task
}

func dialSDK(t *testing.T, address string, o ...client.Option) *client.Client {
	t.Helper()
	c, err := client.Dial(address, o...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

type result struct {
	out client.Outcome
	err error
}

// submit submits a task without blocking.
func submit(t *testing.T, c *client.Client, task client.Task) <-chan result {
	done := make(chan result, 1)
	c.SubmitFunc(t.Context(), task, func(out client.Outcome, err error) { done <- result{out, err} })
	return done
}

// mustEcho runs a task and returns how long it took.
func mustEcho(t *testing.T, c *client.Client, payload string) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	began := time.Now()
	out, err := c.Submit(ctx, client.Task{Function: "echo", Payload: []byte(payload)})
	if err != nil || string(out.Result) != payload {
		t.Fatalf("echo of %.20q: %.20q, %v", payload, out.Result, err)
	}
	return time.Since(began)
}
