package sim

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/engine/cluster"
	"reparto/worker"
)

// These scenes have the default timeouts: a drain of 30 s, a lease of 15 s, and a claim window of 20 s.

// nearlyALease is the longest time for which the balancers of these scenes are away.
const nearlyALease = cluster.DefaultLease - time.Second

// pair starts two balancers, and waits until each has seen the other.
func (s *scene) pair() (a, b *member) {
	a, b = s.balancer(0), s.balancer(1)
	time.Sleep(3 * time.Second) // simulated
	return a, b
}

// terminate sends a balancer SIGTERM, and waits for its exit, which is a failure if tasks outlast the drain.
func terminate(m *member) {
	m.stop()
	_ = m.exit()
}

// restart stops a balancer, and starts it again after a pause. It returns once the workers have had the time to return.
func (s *scene) restart(m *member, number int, away time.Duration) *member {
	terminate(m)
	time.Sleep(away) // simulated
	defer time.Sleep(12 * time.Second)
	return s.balancer(number)
}

func TestRoll_BalancersReturnWithinTheLease_JobsStartOnce(t *testing.T) {
	for _, linked := range []bool{false, true} {
		for _, away := range []time.Duration{0, nearlyALease} {
			t.Run(fmt.Sprintf("linked=%v,away=%v", linked, away), func(t *testing.T) {
				play(t, func(s *scene) {
					s.linked = linked
					a, b := s.pair()
					s.worker(a, "w", "f")
					s.worker(b, "w", "f")
					long := []string{s.running(a, 4*time.Minute), s.running(b, 4*time.Minute)}
					a = s.restart(a, 0, away)
					s.restart(b, 1, away)
					s.wantOnce(a, long...)
				})
			})
		}
	}
}

func TestRoll_BothStopAtOnce_EachTakesOnlyItsOwnJobs(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.pair()
		s.worker(b, "w", "f")
		long := s.running(b, 2*time.Minute)
		b.stop()
		terminate(a)
		_ = b.exit()
		a = s.balancer(0)
		time.Sleep(10 * time.Second) // simulated
		s.balancer(1)
		s.wantOnce(a, long)
	})
}

func TestRoll_KilledDuringTheDrain_JobsStartOnce(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.pair()
		s.worker(a, "w", "f")
		long := s.running(a, 2*time.Minute)
		a.stop()
		time.Sleep(9 * time.Second) // simulated: the grace period
		a.kill()
		time.Sleep(10 * time.Second) // simulated: far longer than the others wait for a balancer that has crashed
		s.balancer(0)
		s.wantOnce(b, long)
	})
}

// The job's handler saves a step and sends output before, during and after each restart.
func TestRoll_JobWasHandedOver_ContinuesAtItsWorker(t *testing.T) {
	const parts = 40
	for name, roll := range map[string]func(s *scene, owner, peer *member) *member{
		"the owner restarts": func(s *scene, owner, _ *member) *member { return s.restart(owner, 0, nearlyALease) },
		"the worker's balancer restarts twice": func(s *scene, owner, peer *member) *member {
			s.restart(s.restart(peer, 1, nearlyALease), 1, 0)
			return owner
		},
		"the worker's balancer is killed": func(s *scene, owner, peer *member) *member {
			time.Sleep(10 * time.Second) // simulated: the job has saved steps
			peer.kill()
			time.Sleep(5 * time.Second) // simulated
			s.balancer(1)
			return owner
		},
		"both restart at once": func(s *scene, owner, peer *member) *member {
			owner.stop()
			terminate(peer)
			_ = owner.exit()
			s.balancer(1)
			time.Sleep(5 * time.Second) // simulated: the worker claims its job while the owner is away
			return s.balancer(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				s.linked = true
				owner, peer := s.pair()
				s.workerWith(peer, "w", worker.Handlers{"f": s.stepper(parts)})
				id := s.running(owner, 0)
				owner = roll(s, owner, peer)
				s.wantOnce(owner, id)
				info, err := owner.Get(s.Context(), id, client.WithSteps())
				if s.check(err); len(info.Steps) != parts {
					s.Errorf("%d steps are saved, want %d", len(info.Steps), parts)
				}
				var output strings.Builder
				for item, err := range owner.Output(s.Context(), id) {
					s.check(err)
					output.Write(item.Data)
				}
				if want := strings.Repeat(".", parts); output.String() != want {
					s.Errorf("the output is %q, want %q", &output, want)
				}
			})
		})
	}
}

// stepper returns a handler that sends a dot and saves a step every 4 s.
func (s *scene) stepper(parts int) worker.Handler {
	count := s.sleeper("w")
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		result, err := count(ctx, t)
		for part := 0; part < parts && err == nil; part++ {
			if err = worker.Emit(ctx, []byte(".")); err != nil {
				break
			}
			_, err = worker.Step(ctx, fmt.Sprint(part), func(ctx context.Context) (bool, error) {
				return sleep(ctx, 4*time.Second), ctx.Err()
			})
		}
		return result, err
	}
}

// The balancer is back within the lease, and its worker only afterwards, but within the claim window.
func TestRoll_WorkerClaimsAHandedOverJobAfterTheLease_JobStartsOnce(t *testing.T) {
	play(t, func(s *scene) {
		s.linked = true
		owner, peer := s.pair()
		f := frontOf(peer)
		s.workerBehind(f, "w", "f")
		id := s.running(owner, 2*time.Minute)
		terminate(peer)
		f.Store(&member{address: "127.0.0.99:9090"}) // nothing listens there
		time.Sleep(nearlyALease)                     // simulated
		peer = s.balancer(1)
		time.Sleep(5 * time.Second) // simulated: the lease ends
		f.Store(peer)
		s.wantOnce(owner, id)
	})
}

func TestRoll_HandedOverJobEndsWhileItsBalancerIsAway_ResultCounts(t *testing.T) {
	play(t, func(s *scene) {
		s.linked = true
		owner, peer := s.pair()
		s.worker(peer, "w", "f")
		id := s.running(owner, 35*time.Second)
		s.restart(peer, 1, nearlyALease)
		s.wantOnce(owner, id)
	})
}

func TestRoll_HandedOverJobIsCancelledAfterTheRestart_HandlerStops(t *testing.T) {
	play(t, func(s *scene) {
		s.linked = true
		owner, peer := s.pair()
		sleeper, stopped := s.sleeper("w"), make(chan struct{})
		s.workerWith(peer, "w", worker.Handlers{"f": func(ctx context.Context, t worker.Task) ([]byte, error) {
			defer close(stopped)
			return sleeper(ctx, t)
		}})
		id := s.running(owner, time.Hour)
		s.restart(peer, 1, 0)
		select {
		case <-stopped:
			s.Fatal("the restart has stopped the handler")
		default:
		}
		_, err := owner.CancelTask(s.Context(), id)
		s.check(err)
		s.within(time.Second, "the handler's end", func() { <-stopped })
	})
}

func TestRoll_BalancerNeverReturns_JobsStartAgainALeaseLater(t *testing.T) {
	const adoption = cluster.DefaultLease + 5*time.Second
	t.Run("its own", func(t *testing.T) {
		play(t, func(s *scene) {
			a, b := s.pair()
			s.worker(a, "w", "f")
			long, queued := s.running(a, time.Hour), s.enqueue(a, 1, "g", 0)
			s.worker(b, "other-f", "f")
			s.worker(b, "other-g", "g")
			terminate(a)
			s.within(adoption, "the queued job", func() { s.wantOnce(b, queued...) })
			s.within(21*time.Second, "the second start", func() { s.awaitRuns(2, long) })
		})
	})
	t.Run("handed over to it", func(t *testing.T) {
		play(t, func(s *scene) {
			s.linked = true
			owner, peer := s.pair()
			s.worker(peer, "w", "f")
			long := s.running(owner, time.Hour)
			s.worker(owner, "other", "f")
			terminate(peer)
			s.within(adoption, "the second start", func() { s.awaitRuns(2, long) })
		})
	})
}

func TestRoll_JobsEndInTheDrain_NothingIsReserved(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.pair()
		s.worker(a, "w", "f")
		short, queued := s.running(a, 20*time.Second), s.enqueue(a, 1, "g", 0)
		s.worker(b, "other", "g")
		a.stop()
		s.check(a.exit())
		s.within(3*time.Second, "the queued job", func() { s.wantOnce(b, append(queued, short)...) })
	})
}

func TestRoll_WorkerBringsItsJobsToAPeer_ThatAdoptsAtOnce(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.pair()
		c := s.balancer(2) // it would be the last to adopt
		f := frontOf(a)
		s.workerBehind(f, "w", "f")
		long := s.running(a, 2*time.Minute)
		f.Store(c)
		terminate(a)
		s.within(time.Second, "the adoption", func() { c.log.WaitFor(s, "tasks adopted") })
		s.balancer(0)
		s.wantOnce(b, long)
	})
}

func TestRoll_WorkerBringsOnlyAResultToAPeer_OtherJobsContinue(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.pair()
		f := frontOf(a)
		s.workerBehind(f, "moving", "f")
		s.worker(a, "staying", "g")
		ending, long := s.running(a, 32*time.Second), s.enqueue(a, 1, "g", 2*time.Minute)[0]
		terminate(a)
		time.Sleep(3 * time.Second) // simulated: the job ends while its worker reaches no balancer
		f.Store(b)
		s.within(5*time.Second, "the registration", func() { b.log.WaitFor(s, "worker registered") })
		time.Sleep(5 * time.Second) // simulated
		s.balancer(0)
		s.wantOnce(b, ending, long)
	})
}

func TestRoll_HomeHasARunningJob_EnqueuesWaitAndKeepTheirOrder(t *testing.T) {
	for name, returns := range map[string]bool{"it returns": true, "it is adopted": false} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				a := s.balancer(0)
				strictOrder := admin.FunctionLimits{KeyOrder: admin.StrictOrder}
				s.check(admin.New(a.Client).SetFunctionLimits(s.Context(), "f", strictOrder))
				b := s.balancer(1)
				var mu sync.Mutex
				var started []string
				sleeper := s.sleeper("w")
				handlers := worker.Handlers{"f": func(ctx context.Context, t worker.Task) ([]byte, error) {
					mu.Lock()
					if t.Attempt == 1 {
						started = append(started, t.ID)
					}
					mu.Unlock()
					return sleeper(ctx, t)
				}}
				s.workerWith(a, "w", handlers)
				s.workerWith(b, "w", handlers)
				enqueue := func(takes string) string {
					id, err := b.Enqueue(s.Context(), client.DurableTask{Function: "f", Key: "k", Payload: []byte(takes)})
					s.check(err)
					return id
				}
				ids := []string{enqueue("90s")}
				time.Sleep(3 * time.Second) // simulated: the job starts, and the balancers see each other
				a.stop()
				var restarting sync.WaitGroup
				defer restarting.Wait()
				restarting.Go(func() {
					_ = a.exit()
					time.Sleep(nearlyALease) // simulated
					s.wantNoProblem(b)
					if returns {
						s.balancer(0)
					}
				})
				for range 80 {
					ids = append(ids, enqueue("0s"))
					time.Sleep(500 * time.Millisecond) // simulated
				}
				s.wantOnce(b, ids[1:]...)
				if returns {
					s.wantOnce(b, ids[0])
				}
				mu.Lock()
				defer mu.Unlock()
				if fmt.Sprint(started) != fmt.Sprint(ids) {
					s.Errorf("the jobs have started in the order\n%v, want\n%v", started, ids)
				}
			})
		})
	}
}

func (s *scene) wantNoProblem(at *member) {
	if info, _ := at.server.Inspect(); len(info.Stalls) > 0 {
		s.Errorf("the balancer reports %+v", info.Stalls)
	}
}

func TestRoll_CallsAboutAReservedJob_WaitForTheRestart(t *testing.T) {
	play(t, func(s *scene) {
		a, b := s.pair()
		s.worker(a, "w", "f")
		signalled, cancelled := s.running(a, 2*time.Minute), s.running(a, 2*time.Minute)
		terminate(a)
		time.Sleep(2 * time.Second) // simulated: until the next beat
		s.within(time.Second, "the explanation", func() {
			e, err := b.Explain(s.Context(), signalled)
			if s.check(err); !strings.Contains(e.Text, "Balancer b0 has stopped, and continues it after its restart") {
				s.Errorf("the explanation is %q", e.Text)
			}
		})
		var calls sync.WaitGroup
		calls.Go(func() {
			if _, err := b.Send(s.Context(), signalled, client.Signal{Name: "go"}); err != nil {
				s.Errorf("the signal: %v", err)
			}
		})
		calls.Go(func() {
			if _, err := b.CancelTask(s.Context(), cancelled); err != nil {
				s.Errorf("the cancel: %v", err)
			}
		})
		time.Sleep(nearlyALease - 2*time.Second) // simulated
		s.balancer(0)
		calls.Wait()
	})
}
