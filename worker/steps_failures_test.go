package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
)

// saga releases the stock and waits if declined accepts the error of its charge.
func saga(ctx context.Context, s *shop, declined func(error) bool, errs ...error) error {
	err := s.step(ctx, "charge", errs...)
	switch {
	case err == nil:
		return s.step(ctx, "ship")
	case !declined(err):
		return err
	}
	if err := s.step(ctx, "release"); err != nil {
		return err
	}
	return nap(ctx)
}

func isDeclined(err error) bool { return errors.Is(err, errDeclined) }

func equalsDeclined(err error) bool { return err == errDeclined } //nolint:errorlint // a copy can't satisfy this

func TestStep_CaughtFailure_IsReplayed(t *testing.T) {
	atNewShop(t, func(ctx context.Context, s *shop) error {
		return saga(ctx, s, isDeclined, fmt.Errorf("bank: %w", errDeclined))
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "charge release")
		s.wantWarnings(at, "WARN", 0)
	})
}

func TestStep_CopyIsNotRecognized_RunsAgainWithoutAFailedAttempt(t *testing.T) {
	atNewShop(t, repeating(func(ctx context.Context, s *shop) error {
		return saga(ctx, s, equalsDeclined, errDeclined, errDeclined)
	}), func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "charge release charge")
		s.wantWarnings(at, "errors.Is or errors.As", 1)
	})
}

func TestStep_CopyIsNotRecognizedAndItSucceeds_FailsAndKeepsItsValue(t *testing.T) {
	atNewShop(t, repeating(func(ctx context.Context, s *shop) error {
		return saga(ctx, s, equalsDeclined, errDeclined)
	}), func(at *site, s *shop) {
		at.wantFailure("STEP_OUTCOME_CHANGED", `"charge"`)
		s.want(at, "charge release charge")
		at.ok(errorOf(at.RetryTask(at.Context(), "run")))
		at.wantResult("ok")
		s.want(at, "charge release charge ship")
	})
}

func TestStep_TwoCopiesAreNotRecognized_TheRunEnds(t *testing.T) {
	atNewShop(t, repeating(func(ctx context.Context, s *shop) error {
		for _, name := range []string{"a", "b"} {
			if err := s.step(ctx, name, slices.Repeat([]error{errDeclined}, 9)...); !equalsDeclined(err) {
				return err
			}
			if err := s.step(ctx, "undo-"+name); err != nil {
				return err
			}
		}
		return nap(ctx)
	}), func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "a undo-a b undo-b a")
	})
}

func TestStep_SiblingsCallComesEarlierInTheReplay_KeepsTheFailure(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		delays := []time.Duration{0, 100 * time.Millisecond}
		if s.effect("pass") > 1 {
			slices.Reverse(delays)
		}
		return together(ctx, func(ctx context.Context) error {
			time.Sleep(delays[0])
			_ = s.step(ctx, "optional", errDeclined)
			return nil
		}, func(ctx context.Context) error {
			time.Sleep(delays[1])
			return nap(ctx)
		})
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "pass optional pass pass") // the second is a rehearsal
	})
}

func TestStep_DeployAddsACallAfterACaughtFailure_KeepsTheFailure(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		before := s.open(at, func(ctx context.Context) error { return saga(ctx, s, isDeclined, errDeclined) })
		at.begin("")
		before.stop()
		s.open(at, func(ctx context.Context) error {
			if err := s.step(ctx, "charge"); !isDeclined(err) {
				return errors.Join(err, errors.New("the failure is lost"))
			}
			return errors.Join(s.step(ctx, "log"), s.step(ctx, "release"), worker.Sleep(ctx, "more", time.Second))
		})
		at.wantResult("ok")
		s.want(at, "charge release log")
	})
}

// collect makes five steps that each fail once, and returns the error at a position.
func collect(ctx context.Context, s *shop, position func(count int) int, after func(i int) error) error {
	var errs []error
	for i := range 5 {
		if err := s.step(ctx, fmt.Sprint(i), worker.Retry(fmt.Errorf("item %d is busy", i), 0)); err != nil {
			errs = append(errs, err)
		}
		if err := after(i); err != nil {
			return err
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return errs[position(len(errs))]
}

func TestStep_FailuresAreCollected_OneRetryRepeatsAll(t *testing.T) {
	first, last := func(int) int { return 0 }, func(count int) int { return count - 1 }
	nothing := func(int) error { return nil }
	inGroup := func(limit int) func(context.Context, *shop) error {
		return func(ctx context.Context, s *shop) error {
			var g errgroup.Group
			g.SetLimit(limit)
			for i := range 10 {
				g.Go(func() error {
					if err := s.step(ctx, fmt.Sprint("get", i), slices.Repeat([]error{errBusy}, i%2)...); err != nil {
						return fmt.Errorf("item %d: %w", i, err)
					}
					return s.slowStep(ctx, fmt.Sprint("put", i), time.Second)
				})
			}
			return g.Wait()
		}
	}
	for name, handler := range map[string]func(context.Context, *shop) error{
		"first": func(ctx context.Context, s *shop) error { return collect(ctx, s, first, nothing) },
		"last":  func(ctx context.Context, s *shop) error { return collect(ctx, s, last, nothing) },
		"with other steps between": func(ctx context.Context, s *shop) error {
			return collect(ctx, s, last, func(i int) error { return s.step(ctx, fmt.Sprint("log", i)) })
		},
		"errgroup":   inGroup(-1),
		"with limit": inGroup(2),
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				s := &shop{}
				var failed atomic.Int32
				count := func(context.Context, worker.Task, error) { failed.Add(1) }
				at.work(runs(func(ctx context.Context) error { return handler(ctx, s) }), worker.Options{OnError: count, RepeatFailures: true})
				at.begin("")
				if at.wantResult("ok"); failed.Load() != 1 {
					at.Errorf("%d attempts have failed", failed.Load())
				}
			})
		})
	}
}

func TestStep_HandlerEndsWithAnError_KeepsTheHandledFailure(t *testing.T) {
	for name, c := range map[string]struct {
		// end is called once, after "charge" has failed with err, and "release" has followed.
		end     func(ctx context.Context, s *shop, err error) error
		effects string
	}{
		"wrapped": {func(_ context.Context, _ *shop, err error) error { return fmt.Errorf("order: %w", err) },
			"charge release"},
		"as text": {func(_ context.Context, _ *shop, err error) error { return fmt.Errorf("order: %v", err) },
			"charge release"},
		"panic": {func(_ context.Context, _ *shop, err error) error { panic(err) }, "charge release"},
		"own Fail": {func(context.Context, *shop, error) error { return worker.Fail("NO", errors.New("sorry")) },
			"charge release"},
		"a bug":            {func(context.Context, *shop, error) error { return errors.New("bug") }, "charge release"},
		"a panic of a bug": {func(context.Context, *shop, error) error { panic("bug") }, "charge release"},
		"another step": {func(ctx context.Context, s *shop, _ error) error {
			return s.step(ctx, "mail", worker.Fatal(errBusy))
		}, "charge release mail"},
		"a refusal": {func(ctx context.Context, s *shop, _ error) error { return s.step(ctx, "") }, "charge release"},
		"a child": {func(ctx context.Context, _ *shop, _ error) error {
			return errorOf(worker.Call(ctx, "ask", worker.ChildTask{Function: "echo", Manual: true, TTL: time.Second}))
		}, "charge release"},
	} {
		t.Run(name, func(t *testing.T) {
			var retried sync.Map
			atShop(t, func(ctx context.Context, s *shop) error {
				failed := s.step(ctx, "charge", errDeclined)
				if failed == nil {
					return s.step(ctx, "ship")
				}
				err := s.step(ctx, "release")
				if _, is := retried.Load(name); is || err != nil {
					return err
				}
				return c.end(ctx, s, failed)
			}, func(at *site, s *shop) {
				if _, err := at.Wait(at.Context(), "run"); err == nil {
					at.Fatal("the task has succeeded")
				}
				retried.Store(name, true)
				at.ok(errorOf(at.RetryTask(at.Context(), "run")))
				at.wantResult("ok")
				s.want(at, c.effects)
			})
		})
	}
}

func TestStep_CleanUpFailsOnce_TheRetryKeepsTheFirstFailure(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		failed := s.step(ctx, "charge", errDeclined)
		if err := s.step(ctx, "release", errBusy); err != nil {
			return err
		}
		return failed
	}, func(at *site, s *shop) {
		at.wantFailure("HANDLER_ERROR", "declined")
		s.want(at, "charge release release")
	})
}

func TestStep_Polling_GetsPastItsFailures(t *testing.T) {
	notYet := slices.Repeat([]error{errDeclined}, 4)
	needNoOption := map[string]bool{"sleeps in a loop": true, "until the attempt times out": true}
	for name, handler := range map[string]func(context.Context, *shop) error{
		"Snooze": func(ctx context.Context, s *shop) error {
			if isDeclined(s.step(ctx, "poll", notYet...)) {
				return errors.Join(worker.Checkpoint(ctx, "status", "waiting"), worker.Snooze(time.Second))
			}
			return nil
		},
		"sleeps in a loop": func(ctx context.Context, s *shop) (err error) {
			for i := 0; err == nil && isDeclined(s.step(ctx, "poll", notYet...)); i++ {
				err = worker.Sleep(ctx, fmt.Sprint("nap/", i), time.Second)
			}
			return err
		},
		"counts in a checkpoint": func(ctx context.Context, s *shop) error {
			i, err := worker.Saved[int](ctx, "round")
			for ; err == nil && isDeclined(s.step(ctx, "poll", notYet...)); i++ {
				err = errors.Join(worker.Checkpoint(ctx, "round", i+1), worker.Sleep(ctx, fmt.Sprint("nap/", i), time.Second))
			}
			return err
		},
		"two tries in each attempt": func(ctx context.Context, s *shop) error {
			if err := s.step(ctx, "poll", notYet...); err == nil {
				return nil
			}
			return worker.Retry(errors.Join(nap(ctx), s.step(ctx, "poll", notYet...)), 0)
		},
		"until the attempt times out": func(ctx context.Context, s *shop) error {
			for s.step(ctx, "poll", notYet...) != nil && ctx.Err() == nil {
				time.Sleep(21 * time.Second)
			}
			return ctx.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(at *site) {
				s := &shop{}
				s.repeats.Store(!needNoOption[name])
				s.open(at, func(ctx context.Context) error { return handler(ctx, s) })
				at.ok(errorOf(at.Enqueue(at.Context(), client.DurableTask{
					Function: "run", ID: "run", MaxAttempts: 3, AttemptTimeout: 40 * time.Second, TTL: 20 * time.Minute,
				})))
				at.wantResult("ok")
				s.want(at, "poll poll poll poll poll")
			})
		})
	}
}

func TestStep_FallbackUnderOneName_IsKeptAfterAKill(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		handler := func(ctx context.Context) error {
			for _, way := range []string{"card", "invoice"} {
				_, err := worker.Step(ctx, "pay", func(ctx context.Context) (int, error) {
					if s.effect(way) == 1 && way == "card" {
						return 0, errDeclined
					}
					time.Sleep(time.Second)
					return 1, nil
				})
				if err == nil {
					break
				}
			}
			return nil
		}
		first := s.open(at, handler)
		at.begin("")
		first.Kill()
		s.open(at, handler)
		at.wantResult("ok")
		s.want(at, "card invoice invoice")
	})
}

func TestStep_FailsBeforeALoopWithACheckpoint_IsNotTriedAgain(t *testing.T) {
	atShop(t, func(ctx context.Context, s *shop) error {
		_ = s.step(ctx, "optional", errDeclined)
		page, err := worker.Saved[int](ctx, "page")
		for ; err == nil && page < 3; page++ {
			name := fmt.Sprint(page)
			err = errors.Join(s.step(ctx, name), worker.Checkpoint(ctx, "page", page+1),
				worker.Sleep(ctx, "nap"+name, time.Second))
		}
		return err
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "optional 0 1 2")
	})
}

func TestStep_TimesOut_IsNotTriedAgainAfterAWait(t *testing.T) {
	for name, c := range map[string]struct {
		timedOut func(context.Context, error) bool
		takes    time.Duration
	}{
		"by its error":   {func(_ context.Context, err error) bool { return errors.Is(err, context.DeadlineExceeded) }, 40},
		"by its context": {func(ctx context.Context, _ error) bool { return ctx.Err() != nil }, 70},
	} {
		t.Run(name, func(t *testing.T) {
			atShop(t, func(ctx context.Context, s *shop) error {
				limited, cancel := context.WithTimeout(ctx, 30*time.Second)
				defer cancel()
				if err := s.slowStep(limited, "quote", time.Hour); !c.timedOut(limited, err) {
					return s.step(ctx, "buy")
				}
				return errors.Join(s.step(ctx, "guess"), nap(ctx))
			}, func(at *site, s *shop) {
				began := time.Now()
				at.wantResult("ok")
				s.want(at, "quote-aborted guess")
				if took := time.Since(began).Truncate(time.Second); took != c.takes*time.Second {
					at.Errorf("the run took %v", took)
				}
			})
		})
	}
}

func TestStep_RecoveredPanic_IsReplayed(t *testing.T) {
	atNewShop(t, func(ctx context.Context, s *shop) (err error) {
		defer func() {
			if value := recover(); value == "no card" {
				err = errors.Join(s.step(ctx, "release"), nap(ctx))
			}
		}()
		_, _ = worker.Step(ctx, "charge", func(context.Context) (int, error) {
			s.effect("charge")
			panic("no card")
		})
		return errors.New("no panic")
	}, func(at *site, s *shop) {
		at.wantResult("ok")
		s.want(at, "charge release")
	})
}

func TestFailure_AnotherGoroutineCallsFirstInALaterPass_StepDoesNotRunAgain(t *testing.T) {
	atSite(t, func(s *site) {
		var passes, failures atomic.Int32
		step := func(name string, delay time.Duration) func(context.Context) error {
			return func(ctx context.Context) error {
				time.Sleep(delay)
				return errorOf(worker.Step(ctx, name, func(context.Context) (int, error) { return 1, nil }))
			}
		}
		handlers := runs(func(ctx context.Context) error {
			_ = together(ctx, func(ctx context.Context) error {
				return errorOf(worker.Step(ctx, "charge", func(context.Context) (int, error) {
					failures.Add(1)
					return 0, errors.New("declined")
				}))
			})
			if passes.Add(1) == 1 { // it ends before the goroutine of the audit has got to its call
				_ = together(ctx, step("release", 0))
				<-ctx.Done()
				return ctx.Err()
			}
			return together(ctx, step("audit", 0), step("release", time.Millisecond))
		})
		first := s.work(handlers, worker.Options{})
		s.begin("")
		time.Sleep(time.Second)
		first.stop()
		s.work(handlers, worker.Options{})
		s.wantResult("ok")
		if failures.Load() != 1 {
			s.Errorf("the step that had failed ran %d times", failures.Load())
		}
	})
}
