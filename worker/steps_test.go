package worker_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/grpconly"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

const siteAddress = "127.0.0.1:9090"

// site is a real balancer with a client, in simulated time.
type site struct {
	*testing.T
	*client.Client
	network  *memnet.Network
	store    countingStore
	balancer grpconly.Balancer
}

type countingStore struct {
	*memory.Store
	changes atomic.Int64
}

func (s *countingStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	s.changes.Add(int64(len(changes)))
	return s.Store.Write(ctx, changes)
}

func atSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, network: memnet.New(), store: countingStore{Store: memory.New()}}
		s.startBalancer()
		var err error
		s.Client, err = client.Dial(siteAddress, client.WithDialOptions(grpc.WithContextDialer(s.network.Host().Dial)))
		s.ok(err)
		defer func() { s.ok(s.Close()) }()
		test(s)
	})
}

func (s *site) startBalancer() {
	s.balancer = grpconly.Serve(s.T, s.network.Host().Listen(siteAddress), grpconly.Options{
		Dispatch: dispatch.Options{Store: &s.store, MaxPayload: 1 << 20}, API: api.Options{MaxMessage: 2 << 20},
	})
}

func (s *site) ok(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

type siteWorker struct {
	*memnet.Host
	stop func()
}

// work starts a worker, by default with one slot.
func (s *site) work(h worker.Handlers, o worker.Options, dial ...grpc.DialOption) siteWorker {
	host := s.network.Host()
	dial = append(dial, grpc.WithContextDialer(host.Dial))
	conn, err := grpc.NewClient(siteAddress, append(worker.DialOptions(nil), dial...)...)
	s.ok(err)
	o.Slots, o.DrainTimeout, o.Log = max(o.Slots, 1), time.Second, cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx, conn, h, o) }) // a killed worker can't deliver its results
	stop := sync.OnceFunc(func() {
		cancel()
		running.Wait()
		s.ok(conn.Close())
	})
	s.Cleanup(stop)
	synctest.Wait()
	return siteWorker{host, stop}
}

// begin enqueues the task "run" of the function "run", and returns when nothing more happens at once.
func (s *site) begin(payload string) {
	_, err := s.Enqueue(s.Context(), client.DurableTask{Function: "run", ID: "run", Payload: []byte(payload), TTL: 20 * time.Minute})
	s.ok(err)
	synctest.Wait()
}

func (s *site) wantResult(want string) client.Outcome {
	s.Helper()
	o, err := s.Wait(s.Context(), "run")
	if err != nil || string(o.Result) != want {
		s.Fatalf("got %q, %v; want %q", o.Result, err, want)
	}
	return o
}

func (s *site) wantFailure(reason, message string) (attempt int) {
	s.Helper()
	_, err := s.Wait(s.Context(), "run")
	e, ok := errors.AsType[*client.TaskError](err)
	if !ok || e.Reason != reason || !strings.Contains(e.Message, message) {
		s.Fatalf("got %v; want %s with %q", err, reason, message)
	}
	return e.Attempt
}

// runs returns f as the function "run", whose result is "ok", beside the function "echo".
func runs(f func(context.Context) error) worker.Handlers {
	return worker.Handlers{
		"run":  func(ctx context.Context, _ worker.Task) ([]byte, error) { return []byte("ok"), f(ctx) },
		"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
	}
}

func save[T any](ctx context.Context, name string, value T) error {
	return errorOf(worker.Step(ctx, name, func(context.Context) (T, error) { return value, nil }))
}

func errorOf[T any](_ T, err error) error { return err }

// slowStep takes 2 s, and emits its name.
func slowStep(ctx context.Context, name string, calls *atomic.Int32) error {
	return errorOf(worker.Step(ctx, name, func(ctx context.Context) (int, error) {
		calls.Add(1)
		select {
		case <-time.After(2 * time.Second):
		case <-ctx.Done():
		}
		return 1, worker.Emit(ctx, []byte(name))
	}))
}

func TestStep_FaultDuringTheSecond_RepeatsNoSavedStep(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*site, siteWorker)
		calls int32
	}{
		"worker is killed":  {func(_ *site, w siteWorker) { w.Kill() }, 4},
		"drain times out":   {func(_ *site, w siteWorker) { w.stop() }, 4},
		"connection breaks": {func(_ *site, w siteWorker) { w.Break() }, 3},
		"balancer restarts": {func(s *site, _ siteWorker) { s.balancer.Stop(); time.Sleep(3 * time.Second); s.startBalancer() }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				var calls atomic.Int32
				h := runs(func(ctx context.Context) error {
					return errors.Join(slowStep(ctx, "a", &calls), slowStep(ctx, "b", &calls), slowStep(ctx, "c", &calls))
				})
				first := s.work(h, worker.Options{})
				s.begin("")
				time.Sleep(2500 * time.Millisecond)
				c.fault(s, first)
				s.work(h, worker.Options{})
				s.wantResult("ok")
				var output []byte
				for item, err := range s.Client.Output(s.Context(), "run", client.OutputOptions{}) {
					s.ok(err)
					output = append(output, item.Data...)
				}
				if calls.Load() != c.calls || string(output) != "abc" {
					s.Errorf("%d steps began, with the output %q; want %d and abc", calls.Load(), output, c.calls)
				}
			})
		})
	}
}

func TestStep_MoreAtOnceThanAFrameTakes_AreAllSaved(t *testing.T) {
	atSite(t, func(s *site) {
		w := s.work(runs(func(ctx context.Context) error {
			time.Sleep(time.Second)
			var g errgroup.Group
			for i := range 600 {
				g.Go(func() error { return save(ctx, fmt.Sprint(i), i) })
			}
			return g.Wait()
		}), worker.Options{})
		s.begin("")
		time.Sleep(time.Second - 1)
		w.Break() // so that the next session finds them all
		if o := s.wantResult("ok"); o.Attempt != 1 {
			s.Errorf("it took %d attempts", o.Attempt)
		}
	})
}

func TestStep_EachFailsTwice_HasItsOwnAttempts(t *testing.T) {
	atSite(t, func(s *site) {
		var calls atomic.Int32
		flaky := func(context.Context) (int, error) {
			if calls.Add(1)%3 != 0 {
				return 0, worker.Retry(errors.New("busy"), 0)
			}
			return 1, nil
		}
		s.work(runs(func(ctx context.Context) (err error) {
			for i := 0; i < 4 && err == nil; i++ {
				_, err = worker.Step(ctx, fmt.Sprint(i), flaky)
			}
			return err
		}), worker.Options{})
		s.begin("")
		if s.wantResult("ok"); calls.Load() != 12 {
			s.Errorf("got %d calls, want 12", calls.Load())
		}
	})
}

func TestCheckpoint_RetryByHand_ContinuesAtAWorkerThatKnowsSteps(t *testing.T) {
	atSite(t, func(s *site) {
		h := runs(func(ctx context.Context) error {
			if at, err := worker.Saved[int](ctx, "at"); at == 2 || err != nil {
				return err
			}
			return errors.Join(worker.Checkpoint(ctx, "at", 1), worker.Checkpoint(ctx, "at", 2), errors.New("bad row"))
		})
		first := s.work(h, worker.Options{})
		s.begin("")
		s.wantFailure("HANDLER_ERROR", "bad row")
		first.stop()
		s.work(h, worker.Options{NoSteps: true})
		s.work(h, worker.Options{Text: true})
		s.ok(errorOf(s.RetryTask(s.Context(), "run")))
		time.Sleep(time.Second)
		s.work(h, worker.Options{ID: "knows"})
		if o := s.wantResult("ok"); o.WorkerID != "knows" {
			s.Errorf("the task ran on %s", o.WorkerID)
		}
	})
}

func TestSleep_HoweverTheHandlerEnds_SuspendsWithoutAnError(t *testing.T) {
	nap := func(ctx context.Context) error { return worker.Sleep(ctx, "nap", time.Minute) }
	swallowing := func(ctx context.Context, wait func(context.Context) error) error {
		if over, _ := worker.Step(ctx, "over", func(ctx context.Context) (bool, error) { return wait(ctx) == nil, nil }); !over {
			return errors.New("the step has the value of a wait that was not over")
		}
		return nil
	}
	withOuter := func(ctx context.Context) error {
		return swallowing(ctx, func(context.Context) error { return nap(ctx) })
	}
	for name, handler := range map[string]func(context.Context) error{
		"returned":  nap,
		"swallowed": func(ctx context.Context) error { _ = nap(ctx); return nil },
		"panic": func(ctx context.Context) error {
			if err := nap(ctx); err != nil {
				panic(err)
			}
			return nil
		},
		"swallowed in a step":               func(ctx context.Context) error { return swallowing(ctx, nap) },
		"swallowed, with the outer context": withOuter,
		"swallowed, with the context of an outer step": func(ctx context.Context) error {
			return errorOf(worker.Step(ctx, "outer", func(ctx context.Context) (bool, error) { return true, withOuter(ctx) }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.work(runs(handler), worker.Options{OnError: func(_ context.Context, _ worker.Task, err error) { s.Errorf("OnError: %v", err) }})
				began := time.Now()
				s.begin("")
				time.Sleep(20 * time.Second)
				s.balancer.Stop()
				s.startBalancer()
				if o := s.wantResult("ok"); time.Since(began).Truncate(time.Second) != time.Minute || o.Attempt != 2 {
					s.Errorf("the task ended after %v, in attempt %d", time.Since(began), o.Attempt)
				}
			})
		})
	}
}

func TestSleep_BesideAnotherGoroutine_DoesNotHoldUpItsSteps(t *testing.T) {
	atSite(t, func(s *site) {
		var calls atomic.Int32
		s.work(runs(func(ctx context.Context) error {
			var g errgroup.Group
			g.Go(func() error {
				return errors.Join(slowStep(ctx, "a", &calls), slowStep(ctx, "b", &calls), slowStep(ctx, "c", &calls))
			})
			time.Sleep(time.Millisecond)
			return errors.Join(worker.Sleep(ctx, "nap", time.Minute), g.Wait())
		}), worker.Options{})
		began := time.Now()
		s.begin("")
		if s.wantResult("ok"); calls.Load() != 3 || time.Since(began).Truncate(time.Second) != time.Minute {
			s.Errorf("%d steps began, and the task ended after %v", calls.Load(), time.Since(began))
		}
	})
}

func TestRetryPolicy_AfterManyWaits_BeginsWithItsFirstBackoff(t *testing.T) {
	atSite(t, func(s *site) {
		var failed atomic.Pointer[time.Time]
		s.work(runs(func(ctx context.Context) (err error) {
			for i := 0; i < 6 && err == nil; i++ {
				err = worker.Sleep(ctx, fmt.Sprint(i), 5*time.Second)
			}
			if err == nil && failed.CompareAndSwap(nil, new(time.Now())) {
				return errors.New("busy")
			}
			return err
		}).With(worker.RetryPolicy{Backoff: time.Second}.Wrap), worker.Options{})
		s.begin("")
		s.wantResult("ok")
		if waited := time.Since(*failed.Load()); waited.Truncate(time.Second) != time.Second {
			s.Errorf("the retry came after %v", waited)
		}
	})
}

func TestStep_SubmittedTask_FailsAsNotDurable(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error { return save(ctx, "a", 1) }), worker.Options{})
		_, err := s.Submit(s.Context(), client.Task{Function: "run"})
		if e, ok := errors.AsType[*client.TaskError](err); !ok || e.Reason != "NOT_DURABLE" {
			s.Errorf("got %v", err)
		}
	})
}

func TestStep_Misuse_FailsAtOnceWithItsReason(t *testing.T) {
	starts := func(t worker.ChildTask) func(context.Context) error {
		return func(ctx context.Context) error { return errorOf(worker.Call(ctx, "a", t)) }
	}
	for name, c := range map[string]struct {
		reason  string
		handler func(context.Context) error
	}{
		"name twice":      {"STEP_NAME_REUSED", func(ctx context.Context) error { return errors.Join(save(ctx, "a", 1), save(ctx, "a", 2)) }},
		"other kind":      {"STEP_NAME_REUSED", func(ctx context.Context) error { return errors.Join(worker.Checkpoint(ctx, "a", 1), save(ctx, "a", 2)) }},
		"name not UTF-8":  {"INVALID_STEP", func(ctx context.Context) error { return save(ctx, "a\xff", 1) }},
		"foreign child":   {"INVALID_STEP", func(ctx context.Context) error { return errorOf(worker.Child{Name: "a"}.Result(ctx)) }},
		"any of none":     {"INVALID_STEP", func(ctx context.Context) error { return errorOf(worker.WaitAny[worker.Child](ctx, "a")) }},
		"no JSON":         {"STEP_VALUE_INVALID", func(ctx context.Context) error { return save(ctx, "a", func() {}) }},
		"large value":     {"NOTES_TOO_LARGE", func(ctx context.Context) error { return save(ctx, "a", make([]byte, 800<<10)) }},
		"above a message": {"PAYLOAD_TOO_LARGE", starts(worker.ChildTask{Function: "echo", Payload: make([]byte, 2<<20)})},
		"key not UTF-8":   {"STEP_VALUE_INVALID", starts(worker.ChildTask{Function: "echo", Key: "\xff"})},
		"no function":     {"FUNCTION", starts(worker.ChildTask{})},
		"many children": {"TOO_MANY_STEPS", func(ctx context.Context) error {
			return errorOf(worker.StartAll(ctx, "a", make([]worker.ChildTask, 10_001)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.work(runs(c.handler).With(worker.RetryPolicy{}.Wrap), worker.Options{})
				s.begin("")
				if attempt := s.wantFailure(c.reason, `"a`); attempt != 1 {
					s.Errorf("it failed in attempt %d", attempt)
				}
			})
		})
	}
}

func TestStep_DeployChangesItsType_FailsAndCanBeRepaired(t *testing.T) {
	atSite(t, func(s *site) {
		before := runs(func(ctx context.Context) error {
			return errors.Join(save(ctx, "price", "40 EUR"), worker.Sleep(ctx, "nap", time.Minute))
		})
		w := s.work(before, worker.Options{})
		s.begin("")
		w.stop()
		w = s.work(runs(func(ctx context.Context) error { return save(ctx, "price", 40) }), worker.Options{})
		s.wantFailure("STEP_VALUE_INVALID", `"price"`)
		w.stop()
		s.work(before, worker.Options{})
		s.ok(errorOf(s.RetryTask(s.Context(), "run")))
		s.wantResult("ok")
	})
}
