package worker_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
)

// reaction is what an order does with an error of its card that it does not know.
type reaction = func(context.Context, *shop, error) error

func alerting(then reaction) reaction {
	return func(ctx context.Context, s *shop, err error) error {
		_ = s.step(ctx, "alert")
		return then(ctx, s, err)
	}
}

func endingWith(change func(error) error) reaction {
	return func(_ context.Context, _ *shop, err error) error { return change(err) }
}

func pausing(ctx context.Context, _ *shop) error { return worker.Sleep(ctx, "pause", 2*time.Minute) }

// enclosing runs a part in a step.
func enclosing(name string, o worker.StepOptions, p part) part {
	return func(ctx context.Context, s *shop) error {
		return errorOf(worker.StepWith(ctx, name, o, func(ctx context.Context) (int, error) {
			return 0, p(ctx, s)
		}))
	}
}

// releasing runs a step after the failure of a part, which makes that failure a handled one.
func releasing(p part) part {
	return func(ctx context.Context, s *shop) error {
		err := p(ctx, s)
		if err != nil && !errors.Is(err, worker.ErrSuspended) {
			_ = worker.Do(ctx, "release", func(context.Context) error { return nil })
		}
		return err
	}
}

// inTries runs a payment in a step with so many tries. That step is still open at the deploy.
func inTries(tries int, backoff time.Duration, p part) part {
	return enclosing("pay", worker.StepOptions{Attempts: tries, Backoff: backoff}, inTurn(p, pausing))
}

// places put a payment into an order.
var places = map[string]func(part) part{
	"in the handler": func(p part) part { return p },
	"in a step":      func(p part) part { return inTries(1, 0, p) },
	"in two steps":   func(p part) part { return enclosing("all", worker.StepOptions{}, releasing(inTries(1, 0, p))) },
	"in tries":       func(p part) part { return releasing(inTries(2, time.Millisecond, p)) },
	"in slow tries":  func(p part) part { return releasing(inTries(2, 2*time.Second, p)) },
}

// inPlaces runs a test for some places, with and without RepeatFailures.
func inPlaces(t *testing.T, title string, names []string, test func(*testing.T, func(payment part) release)) {
	for _, name := range names {
		for _, keeps := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/%s/keeps=%t", title, name, keeps), func(t *testing.T) {
				test(t, func(payment part) release {
					return release{middle: places[name](payment), options: worker.Options{RepeatFailures: !keeps}}
				})
			})
		}
	}
}

func TestDeploy_AbandonedFailureEscapes_WaitsForTheRollback(t *testing.T) {
	plain := func(err error) error { return err }
	for title, c := range map[string]struct {
		wrap      func(error) error
		otherwise reaction
		effects   string
	}{
		"at once":                      {plain, passOn, ""},
		"after an alert":               {plain, alerting(passOn), "alert "},
		"a fatal error after an alert": {worker.Fatal, alerting(passOn), "alert "},
	} {
		inPlaces(t, title, slices.Sorted(maps.Keys(places)), func(t *testing.T, with func(part) release) {
			old := with(charging(errDeclined, c.wrap(errDeclined), c.otherwise))
			next := with(charging(errReworded, c.wrap(errReworded), c.otherwise))
			atRollout(t, old, next, func(r *rollout) {
				if failures := r.failuresWith("STEP_OUTCOME_CHANGED"); failures < 3 {
					r.Errorf("%d attempts have failed for the deploy, want at least 3", failures)
				}
				r.wantRollback(old, "STEP_OUTCOME_CHANGED", "paid card invoiced "+c.effects+"shipped")
			})
		})
	}
}

func (r *rollout) failuresWith(reason string) (count int) {
	for _, a := range r.info().Attempts {
		if reasonOfAttempt(a) == reason {
			count++
		}
	}
	return count
}

// withoutCleanUp serves the release by a handler that has no clean-up, so that a plain retry continues its run.
func withoutCleanUp(r release, s *shop, wrap func(worker.Handler) worker.Handler) release {
	r.others = worker.Handlers{"run": wrap(func(ctx context.Context, _ worker.Task) ([]byte, error) {
		if err := r.middle(ctx, s); err != nil {
			return nil, err
		}
		if err := worker.Sleep(ctx, "deploy", 2*time.Minute); err != nil {
			return nil, err
		}
		return nil, s.step(ctx, "shipped")
	})}
	return r
}

func TestDeploy_AttemptFailsInAnotherWay_KeepsTheAbandonedFailure(t *testing.T) {
	unwrapped := func(h worker.Handler) worker.Handler { return h }
	job, other := worker.RetryByDefault, errors.New("an outage")
	retry := endingWith(func(err error) error { return worker.Retry(err, time.Minute) })
	newRetry := endingWith(func(error) error { return worker.Retry(other, time.Minute) })
	for title, c := range map[string]struct {
		otherwise       reaction
		policy          func(worker.Handler) worker.Handler
		reason, effects string
	}{
		"no policy":          {passOn, unwrapped, "HANDLER_ERROR", ""},
		"Retry":              {retry, job, "HANDLER_ERROR", ""},
		"an alert and Retry": {alerting(newRetry), unwrapped, "HANDLER_ERROR", "alert "},
		"Fail":               {endingWith(func(err error) error { return worker.Fail("UNPAID", err) }), job, "UNPAID", ""},
		"an alert and Fatal": {alerting(endingWith(worker.Fatal)), job, "HANDLER_ERROR", "alert "},
		"a panic":            {endingWith(func(err error) error { panic(err) }), job, "PANIC", ""},
	} {
		inPlaces(t, title, []string{"in the handler", "in tries"}, func(t *testing.T, with func(part) release) {
			s := &shop{}
			old := withoutCleanUp(with(charging(errDeclined, errDeclined, c.otherwise)), s, c.policy)
			next := withoutCleanUp(with(charging(errReworded, errReworded, c.otherwise)), s, c.policy)
			atRollout(t, old, next, func(r *rollout) {
				r.retryIfFailed()
				if failures := r.failuresWith(c.reason); failures < 2 {
					r.Errorf("%d attempts have failed with %s, want at least 2", failures, c.reason)
				}
				r.deploy(old, time.Minute)
				r.retryIfFailed()
				r.wantEnd(client.Succeeded, "")
				s.want(r.site, "card invoiced "+c.effects+"shipped")
				r.wantWarnings(r.site, "--repeat", 0)
			})
		})
	}
}

func (r *rollout) retryIfFailed() {
	if r.info().State == client.Failed {
		r.ok(errorOf(r.RetryTask(r.Context(), "run")))
	}
	time.Sleep(aWhile)
}

func TestDeploy_NewBranchWaits_BecomesTheExpectedOne(t *testing.T) {
	giveUpLater := func(ctx context.Context, s *shop, err error) error {
		if err := worker.Sleep(ctx, "later", time.Minute); err != nil {
			return err
		}
		return err
	}
	fatal := worker.Fatal(errDeclined)
	old := release{middle: charging(errDeclined, fatal, passOn)}
	atRollout(t, old, release{middle: charging(errReworded, fatal, alerting(giveUpLater))}, func(r *rollout) {
		r.wantRefund("HANDLER_ERROR", "paid card invoiced alert refunded")
	})
}

func TestDeploy_HandlerCatchesTheEnclosingStep_GoesOn(t *testing.T) {
	version := func(declined error) release {
		pay := inTries(1, 0, charging(declined, declined, passOn))
		return release{middle: changing(pay, func(error) error { return nil })}
	}
	atRollout(t, version(errDeclined), version(errReworded), func(r *rollout) {
		time.Sleep(aWhile)
		r.wantEnd(client.Succeeded, "paid card invoiced shipped")
	})
}

func TestRestart_RetryMendsAnEarlierStep_RepeatsTheLaterOneToo(t *testing.T) {
	outage := worker.Retry(errors.New("an outage"), 90*time.Second)
	same := release{options: worker.Options{RepeatFailures: true}, middle: func(ctx context.Context, s *shop) error {
		flight, hotel := s.step(ctx, "flight", outage), s.step(ctx, "hotel", errDeclined)
		switch {
		case flight != nil:
			return errors.Join(flight, s.step(ctx, "no-flight"))
		case hotel != nil:
			return errors.Join(hotel, s.step(ctx, "no-hotel"))
		}
		return nil
	}}
	atRollout(t, same, same, func(r *rollout) {
		r.wantEnd(client.Succeeded, "paid flight hotel no-flight flight hotel shipped")
	})
}

func TestRestart_LaterTryCompensatesByAChild_EndsWithItsOwnError(t *testing.T) {
	pay := enclosing("pay", worker.StepOptions{Attempts: 2, Backoff: 2 * time.Minute},
		func(ctx context.Context, s *shop) error {
			err := s.step(ctx, "card", errDeclined)
			if errors.Is(err, errDeclined) {
				return errors.Join(calling[account](ctx, s), err)
			}
			return err
		})
	same := release{middle: pay}
	atRollout(t, same, same, func(r *rollout) {
		r.want(r.site, "paid card")
		if failures := r.failuresWith("STEP_OUTCOME_CHANGED"); failures > 0 {
			r.Errorf("%d attempts blame a deploy", failures)
		}
	})
}

func TestRetry_KeptFailureLeavesAnEnclosingStep_CountsEachAttempt(t *testing.T) {
	passes := 0
	declined := func(ctx context.Context, s *shop) error {
		if passes++; passes > 100 {
			return worker.Fail("ENDLESS", nil)
		}
		return s.step(ctx, "card", errDeclined)
	}
	payment := enclosing("pay", worker.StepOptions{}, releasing(declined))
	only := release{middle: payment}
	atRollout(t, only, only, func(r *rollout) {
		time.Sleep(20 * time.Minute) // all attempts
		r.wantEnd(client.Failed, "paid card refunded")
		if failures := r.failuresWith("ENDLESS"); failures > 0 {
			t.Errorf("the handler has run %d times", passes)
		}
	})
}
