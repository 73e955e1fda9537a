package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
	"reparto/worker/workertest"
)

// Versions of the result of the job "provision".
type (
	account      struct{ User, City string }
	movedAccount struct{ User, Region string }
	datedAccount struct{ User time.Time }
)

var (
	refundJob = typed.DefineJob[typed.None]("refund")
	orderJob  = typed.DefineJob[string]("run", typed.Options{Backoff: client.Backoff{Maximum: time.Minute}})
)

// part is what an order does between its payment and its wait.
type part func(context.Context, *shop) error

// release is one version of an application whose order pays, waits two minutes, and ships.
type release struct {
	middle part
	// options are those of its worker.
	options worker.Options
	// others replace or add to its handlers.
	others worker.Handlers
}

func (r release) order(ctx context.Context, s *shop) error {
	if err := refundJob.OnAbort(ctx, "undo", typed.None{}, worker.ChildTask{}); err != nil {
		return err
	}
	if err := s.step(ctx, "paid"); err != nil {
		return err
	}
	if r.middle != nil {
		if err := r.middle(ctx, s); err != nil {
			return err
		}
	}
	if err := worker.Sleep(ctx, "deploy", 2*time.Minute); err != nil {
		return err
	}
	return s.step(ctx, "shipped")
}

func (r release) handlers(s *shop) worker.Handlers {
	h := worker.Merge(
		orderJob.Handlers(func(ctx context.Context, _ worker.Task, _ string) error { return r.order(ctx, s) }),
		refundJob.Handlers(func(context.Context, worker.Task, typed.None) error {
			s.effect("refunded")
			return nil
		}),
		provision[account]().Handlers(func(context.Context, worker.Task, typed.None) (account, error) {
			return account{"secret", "secret"}, nil
		}),
	)
	for name, handler := range r.others {
		h[name] = handler
	}
	return h
}

// aWhile is enough for an order's wait and for some of its retries, but not for all.
const aWhile = 4 * time.Minute

// rollout follows one order through the releases of an application.
type rollout struct {
	*site
	shop
	stop func()
}

// atRollout lets the order wait under the old release, and wake under the next one, which then runs for a while.
func atRollout(t *testing.T, old, next release, test func(*rollout)) {
	atSite(t, func(at *site) {
		r := &rollout{site: at, stop: func() {}}
		at.ok(errorOf(orderJob.Enqueue(at.Context(), at.Client, "secret", typed.Options{ID: "run"})))
		r.deploy(old, time.Minute)
		r.deploy(next, aWhile)
		test(r)
	})
}

func (r *rollout) deploy(next release, lasts time.Duration) {
	r.stop()
	next.options.Log = slog.New(slog.NewTextHandler(&r.shop, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r.stop = r.work(next.handlers(&r.shop), next.options).stop
	time.Sleep(lasts)
}

func (r *rollout) logged() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.String()
}

func (r *rollout) wantEnd(state client.State, effects string) {
	r.Helper()
	if info := r.info(); info.State != state {
		r.Errorf("the order is %s, want %s: %+v", info.State, state, info.Attempts)
	}
	r.want(r.site, effects)
}

const rollbackAdvice = "roll back if a deploy has caused this; otherwise cancel the run"

// wantRollback checks that the order is being retried for a reason, and that the old release then completes it.
func (r *rollout) wantRollback(old release, reason, effects string) {
	r.Helper()
	info := r.info()
	last := info.Attempts[len(info.Attempts)-1]
	if info.State != client.Scheduled || reasonOfAttempt(last) != reason {
		r.Errorf("the order is %s after %+v, want a retry after %s", info.State, last, reason)
	}
	log := r.logged()
	hasEvidence := reason == "STEP_OUTCOME_CHANGED" && strings.Contains(log, "roll back the deploy")
	if !strings.Contains(log, "task_id=run function=run") || !hasEvidence && !strings.Contains(log, rollbackAdvice) {
		r.Errorf("the log advises no rollback:\n%s", log)
	}
	for _, text := range []string{"secret", "--repeat", "new name", "another one"} {
		r.wantWarnings(r.site, text, 0)
	}
	r.deploy(old, aWhile)
	r.wantEnd(client.Succeeded, effects)
}

// wantRefund checks that the order has ended with its first failure.
func (r *rollout) wantRefund(reason, effects string) {
	r.Helper()
	r.wantEnd(client.Failed, effects)
	failures := 0
	for _, a := range r.info().Attempts {
		if reasonOfAttempt(a) == reason {
			failures++
		}
	}
	if failures != 1 {
		r.Errorf("%d attempts have failed with %s, want 1: %+v", failures, reason, r.info().Attempts)
	}
}

func reasonOfAttempt(a client.Attempt) string {
	if failed, ok := errors.AsType[*client.TaskError](a.Err); ok {
		return failed.Reason
	}
	return ""
}

func provision[Out any]() typed.JobWithResult[typed.None, Out] {
	return typed.DefineJobWithResult[typed.None, Out]("provision")
}

func calling[Out any](ctx context.Context, _ *shop) error {
	return errorOf(provision[Out]().Call(ctx, "account", typed.None{}, worker.ChildTask{}))
}

func awaiting[Out any](ctx context.Context, _ *shop) error {
	children, err := provision[Out]().StartAll(ctx, "accounts", make([]typed.None, 2), worker.ChildTask{})
	if err != nil {
		return err
	}
	return errorOf(worker.WaitAll(ctx, children...))
}

func sleeping(ctx context.Context, _ *shop) error { return worker.Sleep(ctx, "account", time.Second) }
func stepping(ctx context.Context, s *shop) error { return s.step(ctx, "account") }
func saving(ctx context.Context, _ *shop) error   { return worker.Checkpoint(ctx, "account", 1) }
func receiving(ctx context.Context, _ *shop) error {
	return errorOf(worker.Receive(ctx, "account", "opened"))
}

// changing passes the error of a part through change.
func changing(p part, change func(error) error) part {
	return func(ctx context.Context, s *shop) error {
		err := p(ctx, s)
		if err == nil || errors.Is(err, worker.ErrSuspended) {
			return err
		}
		return change(err)
	}
}

func inTurn(parts ...part) part {
	return func(ctx context.Context, s *shop) error {
		for _, p := range parts {
			if err := p(ctx, s); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestDeploy_CodeDoesNotFitTheRun_WaitsForTheRollback(t *testing.T) {
	const value, name = "STEP_VALUE_INVALID", "STEP_NAME_REUSED"
	wrapped := changing(calling[datedAccount], func(err error) error { return fmt.Errorf("no account: %w", err) })
	inStep := func(ctx context.Context, s *shop) error {
		options := worker.StepOptions{Attempts: 3}
		return errorOf(worker.StepWith(ctx, "outer", options, func(ctx context.Context) (int, error) {
			return 0, calling[datedAccount](ctx, s)
		}))
	}
	released := func(ctx context.Context, s *shop) error { return errors.Join(inStep(ctx, s), s.step(ctx, "released")) }
	reading := func(ctx context.Context, s *shop) error {
		if !strings.Contains(strings.Join(s.effects, " "), "released") {
			return calling[account](ctx, s)
		}
		return worker.Do(ctx, "outer", func(ctx context.Context) error { return calling[account](ctx, s) })
	}
	for title, c := range map[string]struct {
		old, next       part
		reason, effects string
	}{
		"a step follows the step that passes it on": {reading, released, value, "paid released shipped"},
		"a field of a result has another type":      {calling[account], calling[datedAccount], value, "paid shipped"},
		"a result has lost and gained a field":      {calling[account], calling[movedAccount], value, "paid shipped"},
		"the results of a list":                     {awaiting[account], awaiting[movedAccount], value, "paid shipped"},
		"the handler wraps the error":               {calling[account], wrapped, value, "paid shipped"},
		"a step passes the error on":                {calling[account], inStep, value, "paid shipped"},
		"a step becomes a child":                    {stepping, calling[account], name, "paid account shipped"},
		"a child becomes a step":                    {calling[account], stepping, name, "paid shipped"},
		"a sleep becomes a receive":                 {sleeping, receiving, name, "paid shipped"},
		"a checkpoint becomes a step":               {saving, stepping, name, "paid shipped"},
	} {
		t.Run(title, func(t *testing.T) {
			old := release{middle: c.old}
			atRollout(t, old, release{middle: c.next}, func(r *rollout) { r.wantRollback(old, c.reason, c.effects) })
		})
	}
}

func TestDeploy_ArgumentNoLongerFits_WaitsForTheRollback(t *testing.T) {
	next := release{others: jobOf[time.Time]("run", func(context.Context, worker.Task) error { return nil })}
	atRollout(t, release{}, next, func(r *rollout) { r.wantRollback(release{}, "INVALID_PAYLOAD", "paid shipped") })
}

func TestDeploy_RunHasSavedOnlyAChild_WaitsForTheRollback(t *testing.T) {
	old := release{others: jobOf[string]("run", func(ctx context.Context, _ worker.Task) error {
		later := worker.ChildTask{Delay: 2 * time.Minute}
		return errorOf(provision[account]().Call(ctx, "account", typed.None{}, later))
	})}
	next := release{others: jobOf[time.Time]("run", func(context.Context, worker.Task) error { return nil })}
	atRollout(t, old, next, func(r *rollout) { r.wantRollback(old, "INVALID_PAYLOAD", "") })
}

func TestDeploy_HandlerHasARetryPolicy_WaitsUnlessItHasNone(t *testing.T) {
	old := release{middle: calling[account]}
	plain := func(ctx context.Context, _ worker.Task) ([]byte, error) { return nil, calling[movedAccount](ctx, nil) }
	policy := worker.RetryPolicy{On: []error{errDeclined}}
	atRollout(t, old, release{others: worker.Handlers{"run": policy.Wrap(plain)}}, func(r *rollout) {
		r.wantRollback(old, "STEP_VALUE_INVALID", "paid shipped")
	})
	atRollout(t, old, release{others: worker.Handlers{"run": plain}}, func(r *rollout) {
		r.wantRefund("STEP_VALUE_INVALID", "paid refunded")
	})
}

func TestDeploy_FailureHasAnotherCause_EndsTheRun(t *testing.T) {
	own := func(err error) error { return worker.Fail("NO_ACCOUNT", err) }
	answered := func(ctx context.Context, _ *shop) error {
		question, err := provision[account]().Start(ctx, "question", typed.None{}, worker.ChildTask{Manual: true})
		if err != nil {
			return err
		}
		err = worker.Do(ctx, "answer", func(ctx context.Context) error {
			return errorOf(client.FromContext(ctx).Answer(ctx, question.ID, []byte(`"yes"`)))
		})
		if err != nil {
			return err
		}
		return errorOf(question.Result(ctx))
	}
	for title, c := range map[string]struct {
		old, next       part
		reason, effects string
	}{
		"Fatal":               {calling[account], changing(calling[movedAccount], worker.Fatal), "STEP_VALUE_INVALID", ""},
		"Fail":                {calling[account], changing(calling[movedAccount], own), "NO_ACCOUNT", ""},
		"a malformed answer":  {nil, answered, "STEP_VALUE_INVALID", ""},
		"two steps of a name": {stepping, inTurn(stepping, stepping), "STEP_NAME_REUSED", "account "},
		"a step and a sleep":  {stepping, inTurn(stepping, sleeping), "STEP_NAME_REUSED", "account "},
		"a checkpoint first":  {saving, inTurn(saving, sleeping), "STEP_NAME_REUSED", ""},
	} {
		t.Run(title, func(t *testing.T) {
			atRollout(t, release{middle: c.old}, release{middle: c.next}, func(r *rollout) {
				r.wantRefund(c.reason, "paid "+c.effects+"refunded")
			})
		})
	}
}

func TestDeploy_MalformedSignal_EndsTheRun(t *testing.T) {
	next := release{middle: func(ctx context.Context, _ *shop) error {
		return errorOf(worker.ReceiveJSON[int](ctx, "amount", "pay"))
	}}
	atRollout(t, release{}, next, func(r *rollout) {
		r.signal("pay")
		time.Sleep(time.Minute)
		r.wantRefund("STEP_VALUE_INVALID", "paid refunded")
	})
}

func TestDeploy_HandlerCatchesTheMisfit_GoesOn(t *testing.T) {
	next := release{middle: func(ctx context.Context, s *shop) error {
		if err := calling[movedAccount](ctx, s); !errors.Is(err, worker.ErrInvalidValue) {
			return err
		}
		return s.step(ctx, "looked-up")
	}}
	atRollout(t, release{middle: calling[account]}, next, func(r *rollout) {
		r.wantEnd(client.Succeeded, "paid looked-up shipped")
	})
}

// racing leaves the sleep "account" unfinished.
func racing(ctx context.Context, _ *shop) error {
	losing, cancel := context.WithCancel(ctx)
	var group errgroup.Group
	group.Go(func() error { return worker.Sleep(losing, "account", 100*time.Hour) })
	time.Sleep(time.Millisecond) // of the virtual clock, so the long sleep has begun first
	err := worker.Sleep(ctx, "short", time.Second)
	cancel()
	_ = group.Wait() // the loser's error is its cancellation
	return err
}

func TestDeploy_NameOfAnUnfinishedSleep_WaitsUnlessAStepHasRun(t *testing.T) {
	race := release{middle: racing}
	atRollout(t, race, release{middle: calling[account]}, func(r *rollout) {
		r.wantRollback(race, "STEP_NAME_REUSED", "paid shipped")
	})
	atRollout(t, race, release{middle: stepping}, func(r *rollout) {
		r.wantRefund("STEP_NAME_REUSED", "paid account refunded")
	})
}

func TestDeploy_JobGainsAResult_DisturbsOnlyAParentThatAsksForIt(t *testing.T) {
	ignoring := func(ctx context.Context, _ *shop) error {
		return provision[account]().Job.Call(ctx, "account", typed.None{}, worker.ChildTask{})
	}
	silent := jobOf[typed.None]("provision", func(context.Context, worker.Task) error { return nil })
	without, with := release{middle: ignoring, others: silent}, release{middle: ignoring}
	atRollout(t, without, with, func(r *rollout) { r.wantEnd(client.Succeeded, "paid shipped") })
	atRollout(t, with, without, func(r *rollout) { r.wantEnd(client.Succeeded, "paid shipped") })
	atRollout(t, without, release{middle: calling[account]}, func(r *rollout) {
		r.wantRollback(without, "STEP_VALUE_INVALID", "paid shipped")
		if !strings.Contains(r.logged(), "through its field Job") {
			r.Errorf("the log does not say how to ignore the result:\n%s", r.logged())
		}
	})
}

// charging is a payment whose card fails once with declined. The order then gets an invoice. After any other error,
// it passes that to otherwise.
func charging(declined, returned error, otherwise func(context.Context, *shop, error) error) part {
	return func(ctx context.Context, s *shop) error {
		err := s.step(ctx, "card", returned)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, declined):
			return s.step(ctx, "invoiced")
		}
		return otherwise(ctx, s, err)
	}
}

func passOn(_ context.Context, _ *shop, err error) error     { return fmt.Errorf("no payment: %w", err) }
func secondBank(ctx context.Context, s *shop, _ error) error { return s.step(ctx, "second-bank") }

var errReworded = errors.New("the bank has declined the card")

func TestDeploy_RewordedErrorEscapes_WaitsForTheRollback(t *testing.T) {
	plain := func(err error) error { return err }
	for title, c := range map[string]struct {
		wrap            func(error) error
		keeps, declares bool
	}{
		"with repeated failures":    {wrap: plain},
		"by default":                {wrap: plain, keeps: true},
		"a fatal error":             {wrap: worker.Fatal},
		"a sentinel that is listed": {wrap: plain, keeps: true, declares: true},
	} {
		t.Run(title, func(t *testing.T) {
			version := func(declined error) release {
				r := release{middle: charging(declined, c.wrap(declined), passOn)}
				r.options.RepeatFailures = !c.keeps
				if c.declares {
					r.options.Errors = []error{declined}
				}
				return r
			}
			atRollout(t, version(errDeclined), version(errReworded), func(r *rollout) {
				rollback := version(errDeclined)
				rollback.options.Errors = nil // errors.Is needs no entry
				r.wantRollback(rollback, "STEP_OUTCOME_CHANGED", "paid card invoiced shipped")
			})
		})
	}
}

func TestDeploy_HandlerGivesUpWithASavedError_EndsTheRunWithoutBadAdvice(t *testing.T) {
	giveUp := func(_ context.Context, _ *shop, err error) error { return worker.Fatal(err) }
	old := release{middle: charging(errDeclined, errDeclined, passOn)}
	atRollout(t, old, release{middle: charging(errReworded, errReworded, giveUp)}, func(r *rollout) {
		r.wantRefund("HANDLER_ERROR", "paid card invoiced refunded")
		r.wantWarnings(r.site, "roll back the deploy", 1)
		r.wantWarnings(r.site, "--repeat", 0)
	})
}

func TestDeploy_ListedSentinelIsReworded_TakesNoSecondBranchByItself(t *testing.T) {
	version := func(declined error) release {
		options := worker.Options{Errors: []error{declined}}
		return release{middle: charging(declined, declined, secondBank), options: options}
	}
	old, next := version(errDeclined), version(errReworded)
	atRollout(t, old, next, func(r *rollout) { r.wantRollback(old, "STEP_OUTCOME_CHANGED", "paid card invoiced shipped") })

	atRollout(t, old, next, func(r *rollout) {
		time.Sleep(20 * time.Minute) // all attempts
		r.wantEnd(client.Failed, "paid card invoiced refunded")
		explanation, err := r.Explain(r.Context(), "run")
		r.ok(err)
		_, refusal := r.RetryTask(r.Context(), "run")
		for _, advice := range []string{explanation.Text, fmt.Sprint(refusal)} {
			if strings.Contains(advice, "--repeat") || strings.Contains(advice, "--from card") {
				r.Errorf("the advice would charge the card: %s", advice)
			}
		}
		if !strings.Contains(explanation.Text, "roll that back") || !strings.Contains(fmt.Sprint(refusal), "--from :end") {
			r.Errorf("got the advice %q and %q", explanation.Text, refusal)
		}

		_, _, err = r.RetryTaskWith(r.Context(), "run", client.RetryOptions{From: ":end"})
		r.ok(err)
		time.Sleep(aWhile)
		r.wantEnd(client.Succeeded, "paid card invoiced refunded second-bank shipped")
	})
}

func TestDeploy_InWorkertest_AsksForARetryAndRunsNoCleanUp(t *testing.T) {
	s := &shop{}
	old := release{middle: calling[account]}
	children := old.handlers(s)
	run := workertest.Run{Children: children}
	call := func(r release) error {
		return errorOf(run.Call(t.Context(), r.handlers(s)["run"], worker.Task{Payload: []byte(`""`)}))
	}
	outage := func(context.Context, *shop) error { return errors.New("an outage") }
	unfit := jobOf[time.Time]("run", func(context.Context, worker.Task) error { return nil })
	for _, c := range []struct {
		release
		reason string
	}{
		{release{middle: inTurn(old.middle, outage)}, ""},
		{release{middle: calling[movedAccount]}, "STEP_VALUE_INVALID"},
		{release{middle: stepping}, "STEP_NAME_REUSED"},
		{release{others: unfit}, "INVALID_PAYLOAD"},
	} {
		if got := worker.VerdictOf(call(c.release)); !got.Retry || got.Reason != c.reason {
			t.Errorf("got %+v, want a retry after %q", got, c.reason)
		}
	}
	if err := call(old); err != nil || strings.Join(s.effects, " ") != "paid shipped" {
		t.Errorf("the old code ends with %v and the effects %q", err, s.effects)
	}
}

func TestDeploy_NameOfAnUnfinishedSleepInWorkertest_IsRefused(t *testing.T) {
	var run workertest.Run
	call := func(f func(context.Context, worker.Task) error) worker.Verdict {
		return worker.VerdictOf(errorOf(run.Call(t.Context(), jobOf[typed.None]("run", f)["run"], worker.Task{})))
	}
	waiting := call(func(ctx context.Context, _ worker.Task) error {
		return receiving(worker.WithWaitTimeout(ctx, time.Hour), nil)
	})
	got := call(func(ctx context.Context, _ worker.Task) error {
		return refundJob.Call(ctx, "account~timeout", typed.None{}, worker.ChildTask{})
	})
	if !waiting.Suspended || !got.Retry || got.Reason != "STEP_NAME_REUSED" {
		t.Errorf("got %+v, and then %+v", waiting, got)
	}
}
