package worker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

var question = worker.ChildTask{Function: "approve", Manual: true}

// answer answers the child "ask" of the task "run".
func (s *site) answer(result string) client.TaskInfo {
	s.Helper()
	for info, err := range s.List(s.Context(), client.Filter{ParentID: new("run")}) {
		s.ok(err)
		if info.ChildName == "ask" {
			s.ok(errorOf(s.Answer(s.Context(), info.ID, []byte(result))))
			info, err = s.Get(s.Context(), info.ID)
			s.ok(err)
			return info
		}
	}
	s.Fatal("the task has no question")
	return client.TaskInfo{}
}

func TestWithWaitTimeout_HandlerRemindsAndWaitsAgain_EachWaitHasItsTime(t *testing.T) {
	type waiter func(context.Context, worker.Child) error
	result := func(ctx context.Context, c worker.Child) error { return errorOf(c.Result(ctx)) }
	steps := 0
	for name, wait := range map[string]waiter{
		"Result":  result,
		"WaitAll": func(ctx context.Context, c worker.Child) error { return errorOf(worker.WaitAll(ctx, c)) },
		"WaitAny": func(ctx context.Context, c worker.Child) error { return errorOf(worker.WaitAny(ctx, "first", c)) },
		"inside a step": func(ctx context.Context, c worker.Child) error {
			late, err := worker.Step(ctx, fmt.Sprint("wait/", steps), func(ctx context.Context) (bool, error) {
				if err := result(ctx, c); !errors.Is(err, worker.ErrWaitTimeout) {
					return false, err
				}
				return true, nil
			})
			if late {
				return worker.ErrWaitTimeout
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				var reminders tryLog
				s.work(runs(func(ctx context.Context) error {
					child, err := worker.Start(ctx, "ask", question)
					for steps = 0; err == nil; steps++ {
						if err = wait(worker.WithWaitTimeout(ctx, 10*time.Second), child); !errors.Is(err, worker.ErrWaitTimeout) {
							return err
						}
						_, err = worker.Step(ctx, fmt.Sprint("remind/", steps), func(context.Context) (int, error) {
							return reminders.add(), nil
						})
					}
					return err
				}), worker.Options{})
				s.begin("")
				time.Sleep(35 * time.Second)
				s.answer("yes")
				s.wantResult("ok")
				reminders.want(s, 0, 10, 20)
			})
		})
	}
}

func TestWithWaitTimeout_HandlerHasActedAndFailsItself_OnlyRetryFromForgets(t *testing.T) {
	atSite(t, func(s *site) {
		detached := question
		detached.Detach = true
		s.work(runs(func(ctx context.Context) error {
			_, err := worker.Call(worker.WithWaitTimeout(ctx, time.Minute), "ask", detached)
			if !errors.Is(err, worker.ErrWaitTimeout) {
				return err
			}
			return errors.Join(save(ctx, "escalate", 1), worker.Fail("NO_ANSWER", errDown))
		}), worker.Options{})
		s.begin("")
		s.wantFailure("NO_ANSWER", "")
		s.answer("yes")
		s.ok(errorOf(s.RetryTask(s.Context(), "run")))
		s.wantFailure("NO_ANSWER", "")
		_, _, err := s.RetryTaskWith(s.Context(), "run", client.RetryOptions{From: "escalate"})
		s.ok(err)
		s.wantResult("ok")
	})
}

func TestWithWaitTimeout_ChildWins_TheSleepWakesNothing(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			answer, err := typed.Define[string, bool]("approve").
				Call(worker.WithWaitTimeout(ctx, time.Minute), "ask", "ok?", worker.ChildTask{Manual: true})
			if !answer {
				return err
			}
			return worker.Sleep(ctx, "nap", 5*time.Minute)
		}), worker.Options{})
		s.begin("")
		time.Sleep(10 * time.Second)
		if format := s.answer("true").Metadata["answer-format"]; format != "json" {
			s.Errorf("the question has the format %q", format)
		}
		if o := s.wantResult("ok"); o.Attempt != 3 {
			s.Errorf("the handler ran %d times; want 3", o.Attempt)
		}
	})
}

// The balancer holds the waits of a run that has many names and passes, to spare that run a replay.
func TestWithWaitTimeout_LargeRun_TimesOutInTime(t *testing.T) {
	atSite(t, func(s *site) {
		s.work(runs(func(ctx context.Context) error {
			for i := range 40 {
				if err := worker.Sleep(ctx, fmt.Sprint("nap/", i), time.Second); err != nil {
					return err
				}
			}
			_, err := worker.Call(worker.WithWaitTimeout(ctx, 5*time.Second), "slow", worker.ChildTask{Function: "unserved"})
			if errors.Is(err, worker.ErrWaitTimeout) {
				return nil
			}
			return err
		}), worker.Options{Slots: 2})
		began := time.Now()
		s.begin("")
		s.wantResult("ok")
		if waited := time.Since(began) - 40*time.Second; waited > 6*time.Second {
			s.Errorf("a timeout of 5s has taken %v of simulated time", waited)
		}
	})
}
