package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

// reconnecting is a connection to a shared store that ends like one to PostgreSQL.
type reconnecting struct{ sharedMemory }

func (s reconnecting) Close(limit time.Duration) error {
	defer s.Disconnect()
	return s.sharedMemory.Close(limit)
}

// lagging is a shared store with a standby.
type lagging struct {
	*memory.Store
	away atomic.Bool // it can't be opened
	log  testkit.Output
}

// options returns those of a balancer on the store. host may be nil.
func (l *lagging) options(t *testing.T, o Options, host *memnet.Host) Options {
	l.Store = memory.New()
	o.Cluster.Node, o.Log = "a", l.log.Logger(slog.LevelInfo)
	o.Reopen = func(o *Options) error {
		if l.away.Load() {
			return errors.New("the store is away")
		}
		s := l.Share()
		s.Rename("a")
		s.TakeBack()
		o.Cluster.Store = reconnecting{sharedMemory{s}}
		if host != nil {
			o.Listener = host.Listen(siteAddress)
		}
		return nil
	}
	if err := errors.Join(l.Release(t.Context()), o.Reopen(&o)); err != nil {
		t.Fatal(err)
	}
	return o
}

// balancer starts one in simulated time, and returns once it has adopted the store's first journal.
func (l *lagging) balancer(t *testing.T, o Options) *linked {
	host := memnet.New().Host()
	b := serve(t, l.options(t, o, host), grpc.WithContextDialer(host.Dial))
	l.log.WaitFor(t, "tasks adopted")
	return b
}

const reopened = "has read its tasks from the store again"

func (b *linked) enqueueAs(id, function string) {
	b.t.Helper()
	if _, err := b.Enqueue(b.t.Context(), client.DurableTask{ID: id, Function: function}); err != nil {
		b.t.Fatal(err)
	}
}

func (b *linked) wantResult(id, want string) {
	b.t.Helper()
	if got, err := b.Wait(b.t.Context(), id); err != nil || string(got.Result) != want {
		b.t.Errorf("task %s: %+v, %v; want %q", id, got, err, want)
	}
}

func TestRun_StoreGoesBack_ContinuesFromWhatItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var store lagging
		b := store.balancer(t, Options{})
		var counted, held atomic.Int32
		release := make(chan struct{})
		b.enqueueAs("repeated", "count")
		b.enqueueAs("claimed", "hold")
		b.work(worker.Handlers{"hold": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			n := held.Add(1)
			select {
			case <-release:
			case <-ctx.Done():
			}
			return fmt.Append(nil, n), ctx.Err()
		}}, 1)
		testkit.Eventually(t, "a task runs", func() bool { return held.Load() == 1 })
		promote := store.Standby()
		b.work(worker.Handlers{"count": func(context.Context, worker.Task) ([]byte, error) {
			return fmt.Append(nil, counted.Add(1)), nil
		}}, 1)
		b.wantResult("repeated", "1")
		b.enqueueAs("lost", "none")
		began := time.Now()
		promote()

		store.log.WaitFor(t, reopened)
		if took := time.Since(began); took > defaultDrainTimeout/2 {
			t.Errorf("the balancer has waited %v for a durable task", took)
		}
		b.wantResult("repeated", "2")
		if got, err := b.Get(t.Context(), "lost"); err == nil {
			t.Errorf("the lost task is %v", got.State)
		}
		time.Sleep(5 * time.Minute) // simulated: longer than the claim window
		close(release)
		b.wantResult("claimed", "1")
	})
}

// The repeat changes nothing, so only memory would answer it.
func TestEnqueue_RepeatOfALostTask_IsNotConfirmedFromMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var store lagging
		s, err := Listen(store.options(t, Options{}, memnet.New().Host()))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close() // it never runs, so no beat notices the loss
		promote := store.Standby()
		enqueue := func() error {
			batch := []dispatch.Enqueuing{{Task: task.Task{
				ID: "t", OwnID: true, Function: "f", MaxAttempts: 1, Deadline: time.Now().Add(time.Hour),
				Durable: &task.Durable{TTL: time.Hour, Retention: time.Hour},
			}}}
			s.dispatch.Enqueue(t.Context(), batch)
			return batch[0].Err
		}
		if err := enqueue(); err != nil {
			t.Fatal(err)
		}
		promote()
		if err := enqueue(); err == nil {
			t.Error("the balancer has confirmed a task that the store does not have")
		}
	})
}

func TestRun_StoreGoesBackAndIsAway_KeepsTryingWithItsLastSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "functions.yaml")
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("functions: {f: {max-running: 1}}")
		var store lagging
		b := store.balancer(t, Options{Functions: path})
		write("functions: {f: {max-running: 2}}")
		store.log.WaitFor(t, "limits of functions changed")
		write("functions: {f: {max-running: three}}")
		var reloaded Options
		reloaded.Dispatch.Balance.MaxDurableTasks = 1234
		if err := b.s.Reload(reloaded); err != nil {
			t.Fatal(err)
		}
		promote := store.Standby()
		b.enqueueAs("lost", "f")
		store.away.Store(true)
		promote()
		store.log.WaitFor(t, "it keeps trying.*the store is away")
		store.away.Store(false)
		store.log.WaitFor(t, reopened)

		testkit.Eventually(t, "the last valid limits hold", func() bool { return b.hasLimits(admin.FunctionLimits{MaxRunning: 2}) })
		if got := b.s.serving().dispatch.Options().Balance.MaxDurableTasks; got != 1234 {
			t.Errorf("the reloaded limit is %d", got)
		}
		if err := b.stop(); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

func TestRun_StoreGoesBack_OpensTheSamePortsAndCountsIt(t *testing.T) {
	t.Parallel()
	var store lagging
	var o Options
	o.Legacy.ClientAddress, o.Legacy.WorkerAddress = "127.0.0.1:0", "127.0.0.1:0"
	w := watch(t, store.options(t, o, nil))
	const metric = "reparto_store_went_back_total"
	if got := w.series()[metric]; got != "0" {
		t.Errorf("%s is %q at the start", metric, got)
	}
	ports := []net.Addr{w.s.Addr(), w.s.Legacy().ClientAddr(), w.s.Legacy().WorkerAddr()}
	promote := store.Standby()
	if _, err := w.s.dispatch.PauseFunction(t.Context(), "f", true); err != nil {
		t.Fatal(err)
	}
	promote()
	store.log.WaitFor(t, reopened)
	if got := w.series()[metric]; got != "1" {
		t.Errorf("%s is %q, want 1", metric, got)
	}
	for _, port := range ports {
		conn, err := net.Dial("tcp", port.String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}

func TestRun_StoreGoesBack_WaitsOnlyForSubmittedTasksThatCanFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var store lagging
		b := store.balancer(t, Options{})
		b.setLimits(admin.FunctionLimits{KeyOrder: admin.StrictOrder}) // so the tasks of f become durable
		var started atomic.Int32
		takes := func(d time.Duration) worker.Handler {
			return func(ctx context.Context, _ worker.Task) ([]byte, error) {
				started.Add(1)
				select {
				case <-time.After(d):
				case <-ctx.Done():
				}
				return nil, ctx.Err()
			}
		}
		b.work(worker.Handlers{"f": takes(time.Hour), "plain": takes(3 * time.Second)}, 2)
		promote := store.Standby()
		stored, plain := make(chan error, 1), make(chan error, 1)
		b.SubmitFunc(t.Context(), client.Task{Function: "f"}, func(_ client.Outcome, err error) { stored <- err })
		b.SubmitFunc(t.Context(), client.Task{Function: "plain"}, func(_ client.Outcome, err error) { plain <- err })
		testkit.Eventually(t, "both tasks run", func() bool { return started.Load() == 2 })
		began := time.Now()
		promote()

		store.log.WaitFor(t, reopened)
		if took := time.Since(began); took > defaultDrainTimeout/2 {
			t.Errorf("the balancer has waited %v for an outcome that it can't store", took)
		}
		if err := <-plain; err != nil {
			t.Errorf("the task in memory: %v", err)
		}
		if err := <-stored; err == nil {
			t.Error("the lost task has succeeded")
		}
	})
}
