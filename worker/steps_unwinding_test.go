package worker_test

import (
	"cmp"
	"context"
	"errors"
	"runtime/pprof"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
)

func approval(ctx context.Context) error {
	return errorOf(worker.Call(ctx, "ask", worker.ChildTask{Function: "approve", Manual: true}))
}

// together runs functions in an errgroup with its context.
func together(ctx context.Context, functions ...func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, f := range functions {
		g.Go(func() error { return f(ctx) })
	}
	return g.Wait()
}

// wantSuspendedAfter checks when the first attempt of "run" ends.
func (s *site) wantSuspendedAfter(d time.Duration) {
	s.Helper()
	runs := func() bool {
		synctest.Wait()
		info, err := s.Get(s.Context(), "run")
		s.ok(err)
		return info.State == client.Running
	}
	const margin = 50 * time.Millisecond
	if time.Sleep(d - margin); d > 0 && !runs() {
		s.Errorf("the task is suspended before %v", d)
	}
	if time.Sleep(2 * margin); runs() {
		s.Errorf("the task is not suspended after %v", d)
	}
}

func TestWait_BesideSteps_UnwindsWhenTheyHaveEnded(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		return together(ctx, approval, func(ctx context.Context) error {
			err := s.slowStep(ctx, "render", 3*time.Second)
			time.Sleep(500 * time.Millisecond)
			return errors.Join(err, s.slowStep(ctx, "mail", time.Second))
		})
	}, func(at *site, s *shop) {
		at.wantSuspendedAfter(5500 * time.Millisecond)
		s.want(at, "render mail")
	})
}

func TestWait_InASequentialHandler_DoesNotLinger(t *testing.T) {
	atShop(t, func(ctx context.Context, _ *shop) error { return worker.Sleep(ctx, "nap", 5*time.Minute) },
		func(at *site, _ *shop) { at.wantSuspendedAfter(0) })
}

func TestWait_AttemptTimesOutSoon_LingersLess(t *testing.T) {
	atSite(t, func(at *site) {
		new(shop).open(at, approval)
		task := client.DurableTask{Function: "run", ID: "run", AttemptTimeout: 800 * time.Millisecond}
		at.ok(errorOf(at.Enqueue(at.Context(), task)))
		at.wantSuspendedAfter(400 * time.Millisecond)
	})
}

func TestWait_CallComesTooLate_IsNamedInAWarning(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		defer func() { _ = s.step(ctx, "deferred") }()
		return errors.Join(together(ctx, approval), s.step(ctx, "next"), together(ctx, func(ctx context.Context) error {
			time.Sleep(2 * time.Second)
			return s.step(ctx, "mail")
		}))
	}, func(at *site, s *shop) {
		time.Sleep(time.Minute)
		s.want(at, "")
		s.wantWarnings(at, "WARN", 1)
		s.wantWarnings(at, "name=mail", 1)
	})
}

func TestWait_SiblingFails_TheFailureBeatsTheSuspension(t *testing.T) {
	for _, withContext := range []bool{false, true} {
		atShop(t, func(ctx context.Context, s *shop) error {
			g := new(errgroup.Group)
			if withContext {
				g, ctx = errgroup.WithContext(ctx)
			}
			g.Go(func() error { return approval(ctx) })
			g.Go(func() error { return s.step(ctx, "mail", errDeclined) })
			return g.Wait()
		}, func(at *site, _ *shop) { at.wantFailure("HANDLER_ERROR", "declined") })
	}
}

func TestWait_InACleanUpWhoseErrorIsDropped_StillSuspends(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		defer func() {
			if nap(ctx) == nil {
				_ = s.step(ctx, "release")
			}
		}()
		return s.step(ctx, "charge", errDeclined)
	}, func(at *site, s *shop) {
		at.wantFailure("HANDLER_ERROR", "declined")
		s.want(at, "charge release")
	})
}

func TestStep_SiblingFails_FinishesUnlessItHangs(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		return together(ctx,
			func(ctx context.Context) error { return s.slowStep(ctx, "slow", 5*time.Second) },
			func(ctx context.Context) error { return s.slowStep(ctx, "hung", time.Hour) },
			func(ctx context.Context) error {
				time.Sleep(time.Second)
				return s.step(ctx, "bad", errDeclined)
			})
	}, func(at *site, s *shop) {
		at.wantFailure("HANDLER_ERROR", "declined")
		s.want(at, "bad slow hung-aborted")
	})
}

func TestStep_HandlerReturnsASiblingsFailureAtOnce_IsStillSaved(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		slow := make(chan error, 1)
		go func() { slow <- s.slowStep(ctx, "slow", 5*time.Second) }()
		time.Sleep(time.Second)
		if err := s.step(ctx, "bad", errBusy); err != nil {
			return err
		}
		return <-slow
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "bad slow bad")
	})
}

func TestSleep_WinsARaceWithAStep_WinsItInEachPass(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		paid, late := make(chan error, 1), make(chan error, 1)
		go func() { paid <- s.slowStep(ctx, "pay", 3*time.Second) }()
		go func() {
			time.Sleep(10 * time.Millisecond) // so that a replay without an order gives the step the lead
			late <- worker.Sleep(ctx, "limit", 2*time.Second)
		}()
		select {
		case err := <-paid:
			return errors.Join(err, s.step(ctx, "ship"))
		case err := <-late:
			time.Sleep(100 * time.Millisecond)
			return errors.Join(err, s.step(ctx, "refund"), nap(ctx))
		}
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "refund pay")
	})
}

func TestStep_LoopHasLostARace_LosesItAfterARetry(t *testing.T) {
	// The first round fails at once, and the second ends during the refund. Any later one succeeds.
	pollTwice := func(ctx context.Context, s *shop) error {
		poll := func(ctx context.Context) error {
			switch s.effect("poll") {
			case 1:
				return errDeclined
			case 2:
				time.Sleep(2 * time.Second)
				return cmp.Or(ctx.Err(), errDeclined)
			}
			return nil
		}
		if worker.Do(ctx, "poll", poll) == nil {
			return nil
		}
		return worker.Do(ctx, "poll", poll)
	}
	for name, cancels := range map[string]bool{"it is cancelled": true, "it fails": false} {
		t.Run(name, func(t *testing.T) {
			atShop(t, func(ctx context.Context, s *shop) error {
				racing, cancel := context.WithCancel(ctx)
				defer cancel()
				paid, late := make(chan error, 1), make(chan error, 1)
				go func() { paid <- pollTwice(racing, s) }()
				go func() { late <- s.slowStep(racing, "limit", time.Second) }()
				select {
				case <-paid: //nolint:errcheck // the handler only asks which step ends first
					return s.step(ctx, "ship")
				case <-late: //nolint:errcheck // likewise
				}
				if cancels {
					cancel()
				}
				return worker.Do(ctx, "refund", func(context.Context) error {
					time.Sleep(3 * time.Second)
					if s.effect("refund") == 1 {
						return errBusy
					}
					return nil
				})
			}, func(at *site, s *shop) {
				at.wantResult("ok")
				s.mu.Lock()
				defer s.mu.Unlock()
				if slices.Contains(s.effects, "ship") {
					at.Errorf("the order is refunded and shipped: %v", s.effects)
				}
			})
		})
	}
}

func TestStep_WorkerHasLostContact_BeginsOnlyIfTheAttemptIsStillItsOwn(t *testing.T) {
	for name, c := range map[string]struct {
		fault   func(*site, siteWorker)
		attempt int
	}{
		"worker is given up": {func(_ *site, w siteWorker) { w.Kill() }, 2},
		"connection breaks":  {func(_ *site, w siteWorker) { time.Sleep(time.Minute - time.Millisecond); w.Break() }, 1},
		"balancer restarts": {func(at *site, _ siteWorker) {
			time.Sleep(59 * time.Second)
			at.balancer.Stop()
			time.Sleep(3 * time.Second)
			at.startBalancer()
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				s := &shop{}
				first := s.open(at, func(ctx context.Context) error {
					time.Sleep(time.Minute)
					return s.step(ctx, "charge")
				})
				at.begin("")
				c.fault(at, first)
				s.open(at, func(ctx context.Context) error { return s.step(ctx, "charge") })
				if o := at.wantResult("ok"); o.Attempt != c.attempt {
					at.Errorf("the task ended in attempt %d", o.Attempt)
				}
				time.Sleep(2 * time.Minute)
				s.want(at, "charge")
			})
		})
	}
}

func TestWait_InAGoroutineOfAStepWithTheOuterContext_FreesTheSlot(t *testing.T) {
	// inStep runs functions in goroutines of a step, with a context that is not the step's.
	inStep := func(ctx context.Context, name string, functions ...func(context.Context) error) error {
		return errorOf(worker.Step(ctx, name, func(context.Context) (int, error) { return 1, together(ctx, functions...) }))
	}
	call := func(name string) func(context.Context) error {
		return func(ctx context.Context) error {
			return errorOf(worker.Call(ctx, name, worker.ChildTask{Function: "leaf", Payload: []byte(name)}))
		}
	}
	for name, c := range map[string]struct {
		handler func(context.Context, *shop) error
		effects string
	}{
		"two children": {func(ctx context.Context, _ *shop) error {
			return inStep(ctx, "both", call("a"), call("b"))
		}, "leaf leaf"},
		"in a step of a goroutine": {func(ctx context.Context, _ *shop) error {
			return inStep(ctx, "outer", func(ctx context.Context) error { return inStep(ctx, "inner", call("a")) })
		}, "leaf"},
		"after an inner step": {func(ctx context.Context, s *shop) error {
			return errorOf(worker.Step(ctx, "outer", func(context.Context) (int, error) {
				return 1, errors.Join(s.step(ctx, "inner"), together(ctx, call("a")))
			}))
		}, "inner leaf"},
		"beside a step that works": {func(ctx context.Context, s *shop) error {
			return together(ctx,
				func(ctx context.Context) error { return inStep(ctx, "both", call("a"), call("b")) },
				func(ctx context.Context) error { return s.slowStep(ctx, "slow", time.Minute) })
		}, "slow leaf leaf"},
		"with other labels": {func(ctx context.Context, _ *shop) error {
			return errorOf(worker.Step(ctx, "outer", func(context.Context) (_ int, err error) {
				pprof.Do(ctx, pprof.Labels("span", "7"), func(ctx context.Context) { err = call("a")(ctx) })
				return 1, err
			}))
		}, "leaf"},
		"swallowed": {func(ctx context.Context, s *shop) error {
			return inStep(ctx, "outer", func(ctx context.Context) error {
				if call("a")(ctx) == nil {
					s.effect("over")
				}
				return nil
			})
		}, "leaf over"},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				s := &shop{}
				handlers := runs(func(ctx context.Context) error { return c.handler(ctx, s) })
				handlers["leaf"] = func(context.Context, worker.Task) ([]byte, error) {
					s.effect("leaf")
					return nil, nil
				}
				at.work(handlers, worker.Options{Slots: 1})
				at.ok(errorOf(at.Enqueue(at.Context(), client.DurableTask{Function: "run", ID: "run", TTL: 2 * time.Minute})))
				at.wantResult("ok")
				s.want(at, c.effects)
			})
		})
	}
}
