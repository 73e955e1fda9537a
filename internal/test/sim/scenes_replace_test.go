package sim

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// A front simulates a proxy with a fixed address. It passes each new connection to one balancer. A test switches to a
// different balancer by calling Store or Swap.
type front struct{ atomic.Pointer[member] }

func frontOf(first *member) *front {
	f := &front{}
	f.Store(first)
	return f
}

func (f *front) dialer(from *life) grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return from.host.Dial(ctx, f.Load().address)
	})
}

// LookupNetIP acts as a DNS resolver: it resolves every name to the address of the current balancer.
func (f *front) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddrPort(f.Load().address).Addr()}, nil
}

// workerBehind starts a worker that connects to whichever balancer f points to. It does not wait for the worker's
// registration.
func (s *scene) workerBehind(f *front, id, function string) *life {
	l := s.newLife()
	conn := testkit.Dial(s, proxyAddress, append(worker.DialOptions(nil), f.dialer(l))...)
	o := worker.Options{ID: id, Slots: 4, DrainTimeout: time.Second}
	s.launch(l, func() error { return worker.Run(l.ctx, conn, worker.Handlers{function: s.sleeper(id)}, o) })
	return l
}

// running enqueues a task of the function f, and waits for its start.
func (s *scene) running(at *member, takes time.Duration) (id string) {
	s.Helper()
	id = s.enqueue(at, 1, "f", takes)[0]
	s.awaitRuns(1, id)
	return id
}

// within fails the test if f takes more simulated time than limit.
func (s *scene) within(limit time.Duration, what string, f func()) {
	s.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > limit {
		s.Errorf("%s took %v, want at most %v", what, took, limit)
	}
}

func TestReplace_OneAddress_TasksContinueAndOthersStart(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Cluster.OneAddress = true
		f := frontOf(s.balancer(0))
		s.workerBehind(f, "w", "f")
		var long []string
		for n := 1; n <= 3; n++ {
			long = append(long, s.running(f.Load(), time.Minute)) // each balancer in turn starts one long task
			old := f.Swap(s.balancer(n))
			time.Sleep(time.Duration(n) * 630 * time.Millisecond) // simulated: varies the time since the last heartbeat
			s.within(1500*time.Millisecond, "the next start", func() {
				old.stop()
				s.check(old.exit())
				s.wantOnce(f.Load(), s.enqueue(f.Load(), 1, "f", 0)...)
			})
		}
		s.wantOnce(f.Load(), long...)
	})
}

func TestReplace_NoWorkerClaimsATask_QueuedOnesDoNotWaitForABeat(t *testing.T) {
	play(t, func(s *scene) {
		s.options.Cluster.OneAddress, s.options.Cluster.Lease = true, time.Minute
		old := s.balancer(0)
		queued := s.enqueue(old, 1, "f", 0)
		next := s.balancer(1)
		time.Sleep(time.Second) // simulated: until the balancers have seen each other
		s.within(time.Second, "the start", func() {
			old.stop()
			s.check(old.exit())
			s.worker(next, "w", "f")
			s.wantOnce(next, queued...)
		})
	})
}

func TestReplace_OldBalancerEndsWithRunningTasks_TheyContinue(t *testing.T) {
	for name, end := range map[string]func(old *member){
		"at its drain timeout": func(old *member) { old.stop() },
		"by a kill":            func(old *member) { old.kill() },
		"after it has lost its connections": func(old *member) {
			old.stop()
			time.Sleep(time.Second) // simulated: until the old balancer has begun to stop
			old.host.Break()
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				f := frontOf(s.balancer(0))
				s.workerBehind(f, "w", "f")
				long := s.running(f.Load(), 2*time.Minute)
				old := f.Swap(s.balancer(1))
				time.Sleep(5 * time.Second) // simulated: until the new balancer has seen the old one's heartbeat
				end(old)
				s.wantOnce(f.Load(), long)
			})
		})
	}
}

func TestReplace_AdoptionOutlastsARegistration_TaskContinues(t *testing.T) {
	play(t, func(s *scene) {
		s.options.DrainTimeout = time.Second
		f := frontOf(s.balancer(0))
		s.workerBehind(f, "w", "f")
		long := s.running(f.Load(), 2*time.Minute)
		next := s.balancer(1)
		time.Sleep(time.Second) // simulated: until the balancers have seen each other
		next.store.lag.Store(int64(600 * time.Millisecond))
		began := time.Now()
		f.Swap(next).stop()
		next.log.WaitFor(s, "worker registered")
		if took := time.Since(began); took < 7*time.Second {
			s.Errorf("the worker has registered after only %v", took)
		}
		next.store.lag.Store(0)
		s.wantOnce(next, long)
	})
}

// A balancer that shuts down may leave a running task to a new balancer only if the task's worker will connect to the
// new balancer and report that it still runs the task. In each case below, the worker might not do so, and the old
// balancer must wait for the task to finish. In the first two cases, the new balancer is ready to take over. But
// --one-address is not set, so the old balancer can't assume that a worker which reconnects will reach the new one.
func TestDrain_WorkerWouldNotClaimElsewhere_WaitsForItsTask(t *testing.T) {
	onlyAt := func(s *scene, a, _ *member) { s.worker(a, "w", "f") }
	for name, c := range map[string]struct {
		oneAddress, linked bool
		connect            func(s *scene, a, b *member)
		log                string
	}{
		"it knows only the old balancer": {connect: onlyAt, log: "see --one-address"},
		"it has yet to find the new address": {connect: func(s *scene, a, _ *member) {
			l := s.newLife()
			options := append(worker.DialOptions(nil), grpc.WithContextDialer(l.host.Dial))
			all := worker.Balancers{Target: "localhost:9090", Resolver: frontOf(a), DialOptions: options}
			handlers := worker.Handlers{"f": s.sleeper("w")}
			s.launch(l, func() error { return worker.RunAll(l.ctx, all, handlers, worker.Options{DrainTimeout: time.Second}) })
		}},
		"it relies on the link": {oneAddress: true, linked: true, connect: onlyAt, log: "--one-address has no effect"},
		"it serves both": {oneAddress: true, log: "balancer b1: it has workers", connect: func(s *scene, a, b *member) {
			s.worker(a, "w", "f")
			s.worker(b, "w", "f")
		}},
		"there is a third balancer": {oneAddress: true, log: "2 other balancers", connect: func(s *scene, a, _ *member) {
			s.worker(a, "w", "f")
			s.balancer(2)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				s.linked, s.options.Cluster.OneAddress = c.linked, c.oneAddress
				a, b := s.balancer(0), s.balancer(1)
				c.connect(s, a, b)
				id := s.running(a, 25*time.Second)
				time.Sleep(3 * time.Second) // simulated: the balancers see each other
				a.stop()
				s.check(a.exit())
				s.within(time.Second, "the outcome", func() { s.wantOnce(b, id) })
				if !strings.Contains(a.log.String(), c.log) {
					s.Errorf("the log does not say %q", c.log)
				}
			})
		})
	}
}

// A worker loses its connection to the first balancer, and delivers a task's result to the second. The first balancer
// waits for that worker only for a limited time, and then runs the task again. So the second balancer must forward the
// result to the first within that time.
func TestClaim_WorkerMovesWhileItsBalancerStays_ResultArrivesInTime(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.balancer(0), s.balancer(1)
		f := frontOf(a)
		moving := s.workerBehind(f, "w", "f")
		id := s.running(a, 3*time.Second)
		s.worker(a, "other", "f")
		time.Sleep(2800 * time.Millisecond) // simulated: the handler has almost returned
		f.Store(&member{address: "127.0.0.99:9090"})
		moving.host.Break()
		time.Sleep(300 * time.Millisecond) // simulated: the handler returns while the worker can't connect
		f.Store(b)
		s.wantOnce(a, id)
	})
}

func TestClaim_WorkerReturnsToItsBalancer_DoesNotWaitForTheStore(t *testing.T) {
	play(t, func(s *scene) {
		a := s.balancer(0)
		s.balancer(1)
		returning := s.worker(a, "w", "f")
		var calling sync.WaitGroup
		calling.Go(func() {
			out, err := a.Submit(s.Context(), client.Task{Function: "f", Payload: []byte("10s")})
			if err != nil || out.Attempt != 1 {
				s.Errorf("the call has ended with %+v, %v; want a success of its first attempt", out, err)
			}
		})
		time.Sleep(3 * time.Second) // simulated: the call runs, and the balancers see each other
		s.worker(a, "other", "f")
		a.store.lag.Store(int64(time.Second))
		returning.host.Break()
		calling.Wait()
	})
}

func TestDrain_WaitsForALongCall_ClientsAndIdleWorkersMoveOn(t *testing.T) {
	play(t, func(s *scene) {
		f := frontOf(s.balancer(0))
		s.workerBehind(f, "busy", "long")
		s.workerBehind(f, "idle", "f")
		dial := func() *client.Client {
			c, err := client.Dial(proxyAddress, client.WithDialOptions(f.dialer(s.newLife())))
			s.check(err)
			s.Cleanup(func() { c.Close() })
			return c
		}
		submitter, enqueuer := dial(), dial()
		callBoth := func() {
			_, err := submitter.Submit(s.Context(), client.Task{Function: "f", Payload: []byte("0s")})
			s.check(err)
			_, err = enqueuer.Enqueue(s.Context(), client.DurableTask{Function: "f", Payload: []byte("0s")})
			s.check(err)
		}
		callBoth()
		long := make(chan error, 1)
		go func() {
			_, err := submitter.Submit(s.Context(), client.Task{Function: "long", Payload: []byte("20s")})
			long <- err
		}()
		time.Sleep(time.Second) // simulated: the long call runs
		f.Swap(s.balancer(1)).stop()
		time.Sleep(time.Second) // simulated: the drain has begun
		s.within(2*time.Second, "the next calls", callBoth)
		s.check(<-long)
	})
}

func TestClaim_RunningTaskOfABalancerThatStays_IsLogged(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.balancer(0), s.balancer(1)
		f := frontOf(a)
		moving := s.workerBehind(f, "w", "f")
		id := s.running(a, time.Hour)
		f.Store(b)
		moving.host.Break()
		b.log.WaitFor(s, "WARN.*cancelled, and start again.*balancer=b0 task_id="+id)
	})
}
