package worker_test

// These tests show that only an errors.Is or errors.As that no longer matches makes a run wait for a rollback. Each
// release of atRollout is a new worker, so the second one gets a copy of the error.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

var errStolen = errors.New("the card is stolen")

// catches are ways in which a handler decides to go on after errDeclined.
var catches = map[string]func(error) bool{
	"any error":          func(err error) bool { return err != nil },
	"errors.Is":          func(err error) bool { return errors.Is(err, errDeclined) },
	"all but another":    func(err error) bool { return err != nil && !errors.Is(err, errStolen) },
	"a miss and a match": func(err error) bool { return !errors.Is(err, errStolen) && errors.Is(err, errDeclined) },
	"all but a type": func(err error) bool {
		_, isRefused := errors.AsType[refusedError](err)
		return err != nil && !isRefused
	},
}

func withEachCatch(t *testing.T, test func(t *testing.T, isCaught func(error) bool, o worker.Options)) {
	for name, isCaught := range catches {
		for _, keeps := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/keeps=%t", name, keeps), func(t *testing.T) {
				test(t, isCaught, worker.Options{RepeatFailures: !keeps})
			})
		}
	}
}

func (r *rollout) wantNoRollback() {
	r.Helper()
	r.wantWarnings(r.site, "roll back", 0)
	if failures := r.failuresWith("STEP_OUTCOME_CHANGED"); failures > 0 {
		r.Errorf("%d attempts blame a deploy", failures)
	}
}

func TestRestart_PollerGivesUpAtItsDeadline_RefundsAtOnce(t *testing.T) {
	for _, clockFirst := range []bool{false, true} {
		t.Run(fmt.Sprintf("clock first=%t", clockFirst), func(t *testing.T) {
			withEachCatch(t, func(t *testing.T, isCaught func(error) bool, o worker.Options) {
				poller := func(ctx context.Context, s *shop) error {
					deadline, err := worker.Step(ctx, "deadline", func(context.Context) (time.Time, error) {
						return time.Now().Add(70 * time.Second), nil
					})
					for round := 0; err == nil; round++ {
						err = s.step(ctx, fmt.Sprint("poll/", round), worker.Fail("PENDING", errDeclined))
						isLate := time.Now().After(deadline)
						if clockFirst && isLate || !isCaught(err) || isLate {
							break
						}
						err = worker.Sleep(ctx, fmt.Sprint("pause/", round), 45*time.Second)
					}
					return err
				}
				same := release{middle: poller, options: o}
				atRollout(t, same, same, func(r *rollout) {
					r.wantRefund("PENDING", "paid poll/0 poll/1 refunded")
					r.wantNoRollback()
				})
			})
		})
	}
}

// pagingOnce returns a job that pages someone if its step fails in the first attempt.
func pagingOnce(s *shop, isCaught func(error) bool) func(context.Context, worker.Task) error {
	return func(ctx context.Context, t worker.Task) error {
		s.repeats.Store(true)
		err := s.step(ctx, "send", errDeclined)
		if t.Attempt == 1 && isCaught(err) {
			later := worker.ChildTask{Delay: 2 * time.Minute}
			if err := errorOf(provision[account]().Call(ctx, "page", typed.None{}, later)); err != nil {
				return err
			}
		}
		return err
	}
}

func TestRestart_JobPagesOnlyInItsFirstAttempt_CallsTheStepAgain(t *testing.T) {
	unwrapped := func(h worker.Handler) worker.Handler { return h }
	retriesAll := func(error) bool { return true }
	for title, policy := range map[string]func(worker.Handler) worker.Handler{
		"a job":                       unwrapped,
		"a policy with other targets": worker.RetryPolicy{On: []error{errReworded, errStolen}, If: retriesAll}.Wrap,
	} {
		for name, isCaught := range catches {
			t.Run(title+"/"+name, func(t *testing.T) {
				s := &shop{}
				job := jobOf[string]("run", pagingOnce(s, isCaught))["run"]
				same := release{others: worker.Handlers{"run": policy(job)}}
				atRollout(t, same, same, func(r *rollout) {
					r.wantEnd(client.Succeeded, "")
					s.want(r.site, "send send")
					r.wantNoRollback()
				})
			})
		}
	}
}

func TestRestart_RetryRuleOfAStepTestsTheCopy_BlamesNoDeploy(t *testing.T) {
	isStolen := func(err error) bool { return errors.Is(err, errStolen) }
	for title, options := range map[string]worker.StepOptions{
		"RetryOn": {Attempts: 2, RetryOn: []error{errStolen}},
		"RetryIf": {Attempts: 2, RetryIf: isStolen},
	} {
		t.Run(title, func(t *testing.T) {
			s := &shop{}
			paging := pagingOnce(s, catches["errors.Is"])
			same := release{others: jobOf[string]("run", func(ctx context.Context, task worker.Task) error {
				return errorOf(worker.StepWith(ctx, "notify", options, func(ctx context.Context) (int, error) {
					return 0, paging(ctx, task)
				}))
			})}
			atRollout(t, same, same, func(r *rollout) {
				r.wantEnd(client.Succeeded, "")
				s.want(r.site, "send send")
				r.wantNoRollback()
			})
		})
	}
}

func stepsNamed(names string) part {
	return func(ctx context.Context, s *shop) (err error) {
		for _, name := range strings.Fields(names) {
			err = errors.Join(err, s.step(ctx, name))
		}
		return err
	}
}

func savingValue[T any](ctx context.Context, _ *shop) error {
	return errorOf(worker.Step(ctx, "value", func(context.Context) (value T, _ error) { return value, nil }))
}

func ignoringResult(ctx context.Context, _ *shop) error {
	return provision[account]().Job.Call(ctx, "account", typed.None{}, worker.ChildTask{})
}

// safeChange is a row of docs/guides/changing-code.md with which a run continues.
type safeChange struct {
	old, next release
	// effects are those of both releases, each with a space after it.
	effects string
}

func safeChanges() map[string]safeChange {
	steps := func(names string) release { return release{middle: stepsNamed(names)} }
	narrow, wide := release{middle: savingValue[receipt]}, release{middle: savingValue[widerReceipt]}
	silent := jobOf[typed.None]("provision", func(context.Context, worker.Task) error { return nil })
	without, with := release{middle: ignoringResult, others: silent}, release{middle: ignoringResult}
	return map[string]safeChange{
		"a step is removed":     {steps("a b"), steps("b"), "a b "},
		"all steps are removed": {steps("a b"), steps(""), "a b "},
		"steps are reordered":   {steps("a b"), steps("b a"), "a b "},
		"a step is added":       {steps("a"), steps("new a"), "a new "},
		"a field is added":      {narrow, wide, ""},
		"a field is removed":    {wide, narrow, ""},
		"a job gains a result":  {without, with, ""},
		"a job loses it again":  {with, without, ""},
	}
}

func TestDeploy_SafeChange_Continues(t *testing.T) {
	for title, c := range safeChanges() {
		t.Run(title, func(t *testing.T) {
			atRollout(t, c.old, c.next, func(r *rollout) {
				r.wantEnd(client.Succeeded, "paid "+c.effects+"shipped")
				r.wantNoRollback()
			})
		})
	}
}

// afterDecline moves the middle of a release behind a caught error. After the wait, it ends with end of that error.
func afterDecline(r release, isCaught func(error) bool, o worker.Options, end func(error) error) release {
	middle := inTurn(r.middle, pausing)
	r.options, r.middle = o, func(ctx context.Context, s *shop) error {
		declined := s.step(ctx, "card", worker.Fail("DECLINED", errDeclined))
		if !isCaught(declined) {
			return declined
		}
		if err := middle(ctx, s); err != nil {
			return err
		}
		return end(declined)
	}
	return r
}

func TestDeploy_SafeChangeAfterACaughtError_Continues(t *testing.T) {
	goOn, raise := func(error) error { return nil }, func(err error) error { return err }
	for title, c := range safeChanges() {
		t.Run(title, func(t *testing.T) {
			withEachCatch(t, func(t *testing.T, isCaught func(error) bool, o worker.Options) {
				atRollout(t, afterDecline(c.old, isCaught, o, goOn), afterDecline(c.next, isCaught, o, goOn), func(r *rollout) {
					time.Sleep(aWhile)
					r.wantEnd(client.Succeeded, "paid card "+c.effects+"shipped")
					r.wantNoRollback()
				})
				atRollout(t, afterDecline(c.old, isCaught, o, raise), afterDecline(c.next, isCaught, o, raise), func(r *rollout) {
					r.wantRefund("DECLINED", "paid card "+c.effects+"refunded")
					r.wantNoRollback()
				})
			})
		})
	}
}

func TestDeploy_ComparisonOfTheTextIsChanged_KeepsTheFailure(t *testing.T) {
	comparing := func(text string) release {
		return release{middle: func(ctx context.Context, s *shop) error {
			err := s.step(ctx, "card", errDeclined)
			if err != nil && err.Error() == text {
				return s.step(ctx, "invoiced")
			}
			return err
		}}
	}
	atRollout(t, comparing(errDeclined.Error()), comparing("reworded"), func(r *rollout) {
		time.Sleep(20 * time.Minute) // all attempts
		r.wantEnd(client.Failed, "paid card invoiced refunded")
		r.wantNoRollback()
	})
}

// gatewayError wraps the error of a card, and is the same in all releases.
type gatewayError struct{ Err error }

func (e *gatewayError) Error() string { return "the gateway has failed" }
func (e *gatewayError) Unwrap() error { return e.Err }

func invoicing(returned error, isDeclined func(error) bool) release {
	return release{middle: func(ctx context.Context, s *shop) error {
		err := s.step(ctx, "card", returned)
		if isDeclined(err) {
			return s.step(ctx, "invoiced")
		}
		return err
	}}
}

func isOfType[E error](err error) bool {
	_, is := errors.AsType[E](err)
	return is
}

func TestDeploy_TestOfTheErrorNoLongerMatches_WaitsForTheRollback(t *testing.T) {
	secondOfTwo := func(declined error) release {
		return invoicing(&gatewayError{declined}, func(err error) bool {
			return isOfType[*gatewayError](err) && !errors.Is(err, errStolen) && errors.Is(err, declined)
		})
	}
	listed := func(declined error) release {
		r := release{middle: charging(declined, fmt.Errorf("charge: %w", declined), passOn)}
		r.options.Errors = []error{declined}
		return r
	}
	for title, versions := range map[string][2]release{
		"a type is renamed": {
			invoicing(declinedError{}, isOfType[declinedError]), invoicing(refusedError{}, isOfType[refusedError]),
		},
		"another test still matches":             {secondOfTwo(errDeclined), secondOfTwo(errReworded)},
		"a listed and wrapped error is reworded": {listed(errDeclined), listed(errReworded)},
	} {
		t.Run(title, func(t *testing.T) {
			atRollout(t, versions[0], versions[1], func(r *rollout) {
				r.wantRollback(versions[0], "STEP_OUTCOME_CHANGED", "paid card invoiced shipped")
			})
		})
	}
}

func TestRestart_ChildReturnsABadValue_AdvisesARollbackOnlyAfterADeploy(t *testing.T) {
	same := release{middle: calling[datedAccount]}
	atRollout(t, same, same, func(r *rollout) {
		if !strings.Contains(r.logged(), rollbackAdvice) {
			r.Errorf("the log lacks the advice:\n%s", r.logged())
		}
		r.ok(errorOf(r.CancelTask(r.Context(), "run")))
		time.Sleep(time.Minute)
		r.wantEnd(client.Cancelled, "paid refunded")
	})
}
