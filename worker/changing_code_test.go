package worker_test

// These tests show what the table in docs/guides/changing-code.md says of the changes that no worker can notice.

import (
	"context"
	"errors"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
	"reparto/worker/typed"
)

func TestDeploy_StepAndFallbackAreSwapped_PaysBoth(t *testing.T) {
	paying := func(first, fallback string) release {
		return release{middle: func(ctx context.Context, s *shop) error {
			if s.step(ctx, first) == nil {
				return nil
			}
			return s.step(ctx, fallback)
		}}
	}
	atRollout(t, paying("card", "bank"), paying("bank", "card"), func(r *rollout) {
		r.wantEnd(client.Succeeded, "paid card bank shipped")
	})
}

func TestDeploy_CleanUpIsRenamed_RunsTwice(t *testing.T) {
	renamed := jobOf[string]("run", func(ctx context.Context, _ worker.Task) error {
		if err := refundJob.OnAbort(ctx, "give-back", typed.None{}, worker.ChildTask{}); err != nil {
			return err
		}
		return worker.Fatal(errors.New("out of stock"))
	})
	atRollout(t, release{}, release{others: renamed}, func(r *rollout) {
		r.wantEnd(client.Failed, "paid refunded refunded")
	})
}

// The same error under two names.
type (
	declinedError struct{}
	refusedError  struct{}
)

func (declinedError) Error() string { return "no funds" }
func (refusedError) Error() string  { return "no funds" }

func TestDeploy_CaughtErrorIsChanged_TakesAnotherBranch(t *testing.T) {
	for title, versions := range map[string][2]error{
		"reworded": {errDeclined, errReworded},
		"renamed":  {declinedError{}, refusedError{}},
	} {
		t.Run(title, func(t *testing.T) {
			old := release{middle: charging(versions[0], versions[0], secondBank)}
			next := release{middle: charging(versions[1], versions[1], secondBank)}
			atRollout(t, old, next, func(r *rollout) {
				r.wantEnd(client.Succeeded, "paid card invoiced second-bank shipped")
			})
		})
	}
}

func awaitingSignal(name, signal string) release {
	return release{middle: func(ctx context.Context, _ *shop) error { return errorOf(worker.Receive(ctx, name, signal)) }}
}

func TestDeploy_ReceiveIsRemoved_RunStaysUntilTheOldSignal(t *testing.T) {
	atRollout(t, awaitingSignal("verified", "verify"), release{}, func(r *rollout) {
		r.wantEnd(client.Scheduled, "paid")
		r.signal("verify")
		time.Sleep(aWhile)
		r.wantEnd(client.Succeeded, "paid shipped")
	})
}

func TestDeploy_SignalIsRenamed_RunStaysUntilTheOldSignal(t *testing.T) {
	atRollout(t, awaitingSignal("verified", "verify"), awaitingSignal("verified", "confirm"), func(r *rollout) {
		r.signal("confirm")
		time.Sleep(aWhile)
		r.wantEnd(client.Scheduled, "paid")
		r.signal("verify")
		time.Sleep(aWhile)
		r.wantEnd(client.Succeeded, "paid shipped")
	})
}

func TestDeploy_ReceiveIsRenamedAfterItsSignal_RunWaitsForASecondOne(t *testing.T) {
	old := awaitingSignal("verified", "verify")
	atRollout(t, old, old, func(r *rollout) {
		r.signal("verify")
		time.Sleep(time.Minute)
		r.deploy(awaitingSignal("confirmed", "verify"), aWhile)
		r.wantEnd(client.Scheduled, "paid")
		r.signal("verify")
		time.Sleep(aWhile)
		r.wantEnd(client.Succeeded, "paid shipped")
	})
}

func TestDeploy_ChildsNewNameIsUsedAtOnce_HasNoWorkerAfterARollback(t *testing.T) {
	calls := func(function string) part {
		return func(ctx context.Context, _ *shop) error {
			later := worker.ChildTask{Delay: aWhile}
			return typed.DefineJob[typed.None](function).Call(ctx, "mail", typed.None{}, later)
		}
	}
	serves := func(function string) worker.Handlers {
		return jobOf[typed.None](function, func(context.Context, worker.Task) error { return nil })
	}
	both := worker.Merge(serves("mail"), serves("mail.send"))
	first := release{middle: calls("mail"), others: serves("mail")}
	second := release{middle: calls("mail"), others: both}
	third := release{middle: calls("mail.send"), others: both}
	atRollout(t, release{}, third, func(r *rollout) {
		r.deploy(first, 3*aWhile)
		r.wantEnd(client.Scheduled, "paid")
		r.deploy(second, aWhile)
		r.wantEnd(client.Succeeded, "paid shipped")
	})
}

func TestDeploy_ChangedJobHasANewName_OldRunsKeepTheirBranch(t *testing.T) {
	old := release{middle: charging(errDeclined, errDeclined, secondBank)}
	next := old
	ranNext := false
	next.others = jobOf[string]("run.v2", func(context.Context, worker.Task) error {
		ranNext = true
		return nil
	})
	atRollout(t, old, next, func(r *rollout) {
		job := typed.DefineJob[string]("run.v2")
		id, err := job.Enqueue(r.Context(), r.Client, "")
		r.ok(err)
		r.ok(job.Wait(r.Context(), r.Client, id))
		r.wantEnd(client.Succeeded, "paid card invoiced shipped")
		if !ranNext {
			r.Error("the new job has not run its own handler")
		}
	})
}
