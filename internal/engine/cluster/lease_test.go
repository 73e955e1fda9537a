package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
)

func TestLease_BalancerIsCutOff_ReportsNoStateOfItsTasks(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		b.attach(t, "w").work()
		time.Sleep(20*time.Second + 100*time.Millisecond)
		waited := make(chan error, 1)
		go func() {
			_, err := a.WaitTask(t.Context(), "t")
			waited <- err
		}()
		a.store.cut.Store(true)
		a.store.Disconnect()
		cut := time.Now()
		if r, err := b.WaitTask(t.Context(), "t"); err != nil || r.State != task.Succeeded || time.Since(cut) > a.c.opt.Lease/2 {
			t.Fatalf("at the adopter, after %v: %+v, %v", time.Since(cut), r, err)
		}
		brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, get := a.Task(t.Context(), "t")
		_, explain := a.ExplainTask(t.Context(), "t")
		_, poll := a.WaitTask(brief, "t")
		for call, err := range map[string]error{"get": get, "explain": explain, "a short wait": poll, "a long wait": <-waited} {
			if !errors.Is(err, errCutOff) {
				t.Errorf("%s: %v", call, err)
			}
		}
		if took := time.Since(cut); took > a.c.opt.Lease || !a.c.CutOff() {
			t.Errorf("the wait ended after %v; cut off: %t", took, a.c.CutOff())
		}
	})
}

func TestLease_BeatsFailForAWhile_AnswersWhileTheStoreAgreesAndAfterwards(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		b.end() // it would adopt the task
		a.enqueue(t, "t")
		check := func(when string, want error) {
			t.Helper()
			leased, stop := a.c.WhileLeased(t.Context())
			defer stop()
			if _, err := a.Task(t.Context(), "t"); !errors.Is(err, want) || !errors.Is(context.Cause(leased), want) {
				t.Errorf("%s: %v and %v, want %v", when, err, context.Cause(leased), want)
			}
		}
		a.store.mute.Store(true)
		time.Sleep(10 * time.Second)
		check("within the lease", nil)
		time.Sleep(10 * time.Second)
		check("after the lease", errCutOff)
		a.store.mute.Store(false)
		time.Sleep(3 * time.Second)
		check("after a beat", nil)
	})
}

func TestAskOthers_BalancerHasJustStarted_IsAsked(t *testing.T) {
	pair(t, func(t *testing.T, a, _ *balancer) {
		if replies := halve.AskOthers(t.Context(), a.c.mail, 2); len(replies) != 1 || !errors.Is(replies[0].Err, mail.ErrTooOld) {
			t.Errorf("%+v", replies)
		}
	})
}
