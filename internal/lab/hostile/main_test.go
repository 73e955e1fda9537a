// Package hostile tests a balancer with faulty and malicious peers. During each attack,
// a well-behaved client and a worker must not be affected.
package hostile

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/border/textport"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	// patience is the time limit of a whole attack.
	patience = 60 * time.Second
	// limit is the value of the balancer's time limits for slow peers.
	limit = time.Second
)

// town is a balancer with a well-behaved client and worker.
type town struct {
	t    *testing.T
	ctx  context.Context // ends with the attack, or after patience
	s    *server.Server
	conn *grpc.ClientConn
	c    *client.Client
	done atomic.Int64 // tasks that succeeded
}

// attack runs an attack and checks that the well-behaved client is not affected.
func attack(t *testing.T, do func(*town)) {
	t.Helper()
	attackOn(t, func(*server.Options) {}, do)
}

// attackOn is like attack, with other options for the balancer.
func attackOn(t *testing.T, set func(*server.Options), do func(*town)) {
	t.Helper()
	w := newTown(t, set)
	w.submit()
	before, heap := runtime.NumGoroutine(), inUse()
	over := make(chan struct{})
	var submitting sync.WaitGroup
	submitting.Go(func() {
		for w.submit() {
			select {
			case <-over:
				return
			case <-time.After(time.Millisecond): // leaves the processors to the attack
			}
		}
	})
	do(w)
	close(over)
	submitting.Wait()
	testkit.Eventually(w.t, "the goroutines are back to about their number", func() bool { return runtime.NumGoroutine() <= before+32 })
	testkit.Eventually(w.t, "the memory is given back", func() bool { return inUse() <= heap+64<<20 })
	if w.done.Load() < 2 {
		t.Error("the client that behaves got nothing done")
	}
}

func newTown(t *testing.T, set func(*server.Options)) *town {
	t.Helper()
	o := server.Options{
		Address: "127.0.0.1:0", DrainTimeout: time.Second, HandshakeLimit: limit,
		Legacy: textport.Options{ClientAddress: "127.0.0.1:0", WorkerAddress: "127.0.0.1:0", WorkerMaxMessage: -1, ClientMaxMessage: -1, WriteTimeout: limit, MessageTimeout: limit},
	}
	o.Dispatch.SendLimit = limit
	set(&o)
	o.BypassScheduler = true // as in the command
	s, err := server.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	w := &town{t: t, s: s}
	testkit.Background(t, s.Run)
	w.conn = testkit.Dial(t, s.Addr().String())
	testkit.Background(t, func(ctx context.Context) error {
		return worker.Run(ctx, w.conn, worker.Handlers{"echo": echo}, worker.Options{Slots: 64})
	})
	if w.c, err = client.Dial(s.Addr().String()); err != nil {
		t.Fatal(err)
	}
	var cancel context.CancelFunc
	w.ctx, cancel = context.WithTimeout(context.WithoutCancel(t.Context()), patience)
	t.Cleanup(func() { cancel(); _ = w.c.Close() })
	return w
}

func echo(_ context.Context, k worker.Task) ([]byte, error) { return k.Payload, nil }

// submit runs one task of the well-behaved client.
func (w *town) submit() bool {
	ctx, cancel := context.WithTimeout(w.ctx, patience/2)
	defer cancel()
	if _, err := w.c.Submit(ctx, client.Task{Function: "echo", Payload: []byte("x")}); err != nil {
		w.t.Errorf("a task of the client that behaves: %v", err)
		return false
	}
	w.done.Add(1)
	return true
}

func inUse() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// dial opens a connection that is closed when the test ends.
func (w *town) dial(a net.Addr) net.Conn {
	w.t.Helper()
	c, err := net.Dial("tcp", a.String())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	return c
}
