package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// withClaim runs a test with two balancers. A worker of the first balancer is running a task. The test also gets the
// list of running tasks that this worker would report if it reconnected.
func withClaim(t *testing.T, test func(t *testing.T, holder, other *balancer, claims []dispatch.Claim)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		holder, other := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{})
		time.Sleep(3 * time.Second) // until each balancer has seen the other's heartbeat
		holder.enqueue(t, "t")
		a := <-holder.attach(t, "w").assigned
		test(t, holder, other, []dispatch.Claim{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token}})
	})
}

// awaitClaimed calls AwaitClaimed until it succeeds, like a worker that registers again after each refusal.
func (b *balancer) awaitClaimed(t *testing.T, claims []dispatch.Claim) (took time.Duration, refusals int) {
	t.Helper()
	began := time.Now()
	for b.c.AwaitClaimed(t.Context(), &dispatch.Registration{Running: claims}) != nil {
		if refusals++; refusals > 100 {
			t.Fatal("the worker is refused for ever")
		}
	}
	return time.Since(began), refusals
}

func TestAwaitClaimed_HolderStays_ReturnsAtOnce(t *testing.T) {
	withClaim(t, func(t *testing.T, _, other *balancer, claims []dispatch.Claim) {
		if took, refusals := other.awaitClaimed(t, claims); took > claimCheck || refusals > 0 {
			t.Errorf("it took %v, with %d refusals", took, refusals)
		}
	})
}

func TestAwaitClaimed_HolderHangs_AdmitsTheWorkerAtTheLimit(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		holder.hang()
		if took, refusals := other.awaitClaimed(t, claims); took != other.c.opt.AnswerLimit || refusals > 0 {
			t.Errorf("it took %v, with %d refusals", took, refusals)
		}
	})
}

// drainFor shuts the balancer down gracefully in the background. It waits at most the given time for running tasks.
func (b *balancer) drainFor(t *testing.T, length time.Duration) {
	t.Helper()
	var draining sync.WaitGroup
	t.Cleanup(draining.Wait)
	draining.Go(func() {
		ctx, cancel := context.WithTimeout(t.Context(), length)
		defer cancel()
		_ = b.Drain(ctx)
		b.end()
		_ = b.c.Release(t.Context())
	})
	synctest.Wait()
}

func TestAwaitClaimed_LongDrainOfTheHolder_OnlyARunningTaskWaitsForItsEnd(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		holder.drainFor(t, time.Minute)
		finished := claims[0]
		finished.Finished = true
		if took, _ := other.awaitClaimed(t, []dispatch.Claim{finished}); took > claimCheck {
			t.Errorf("a result has waited for %v", took)
		}
		if took, _ := other.awaitClaimed(t, claims); took < time.Minute || !other.Holds("t") {
			t.Errorf("the worker is admitted after %v, and the task is adopted: %t", took, other.Holds("t"))
		}
	})
}

func TestAwaitClaimed_RepeatedEnqueueIsBeingWritten_WaitsForTheOriginal(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		other.store.slowWrite.Store(true)
		var repeating sync.WaitGroup
		defer repeating.Wait()
		repeating.Go(func() { other.Enqueue(t.Context(), []dispatch.Enqueuing{{Task: durable("t")}}) })
		synctest.Wait()
		if !other.Holds("t") {
			t.Fatal("the repeat is not in memory during its write")
		}
		holder.drainFor(t, 0)
		if took, _ := other.awaitClaimed(t, claims); !other.HoldsStored("t") {
			t.Errorf("the worker is admitted after %v, before the adoption", took)
		}
	})
}

func TestAwaitClaimed_HolderIsSilentAfterItsReservation_WaitsForTheAdoption(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		holder.c.Reserve()
		synctest.Wait()
		holder.hang()
		if took, _ := other.awaitClaimed(t, claims); !other.HoldsStored("t") {
			t.Errorf("the worker is admitted after %v, before the adoption", took)
		}
	})
}

func TestResults_FailureOfAReservedJournal_CountsUnlessItsHandlerWasStopped(t *testing.T) {
	for name, c := range map[string]struct {
		finished, unwanted bool
		want               task.State
	}{
		"it ended by itself":   {finished: true, want: task.Failed},
		"it is unwanted":       {finished: true, unwanted: true, want: task.Running},
		"the claim stopped it": {want: task.Running},
	} {
		t.Run(name, func(t *testing.T) {
			withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
				holder.c.Reserve()
				holder.drainFor(t, 0)
				time.Sleep(3 * time.Second) // until the other balancer has seen that
				claim := claims[0]
				claim.Finished, claim.Unwanted = c.finished, c.unwanted
				w := other.attach(t, "w", claim)
				failure := &task.Failure{Reason: "DECLINED"}
				w.Results([]dispatch.Result{{TaskID: "t", Attempt: claim.Attempt, Token: claim.Token, Failure: failure}})
				<-w.acked

				time.Sleep(DefaultLease + 5*time.Second)
				r, err := other.store.Get(t.Context(), "t")
				if err != nil || r.State != c.want || len(r.Attempts) != 1 {
					t.Errorf("the task is %+v, %v; want %v after one attempt", r, err, c.want)
				}
			})
		})
	}
}

func TestAwaitClaimed_ReplacedBalancerLosesTheStore_WaitsForItsLease(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		if _, err := holder.c.FindReplacement(t.Context()); err != nil {
			t.Fatal(err)
		}
		holder.hang()
		if took, _ := other.awaitClaimed(t, claims); !other.Holds("t") {
			t.Errorf("the worker is admitted after %v, before the adoption", took)
		}
	})
}

func TestAwaitClaimed_JournalNeverLoads_RefusesOnlyForAClaimWindow(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		other.store.unloadable.Store(true)
		holder.drainFor(t, 0)
		want := other.c.opt.AnswerLimit + other.Limits().ClaimWindow
		if took, refusals := other.awaitClaimed(t, claims); took != want || refusals == 0 {
			t.Errorf("it took %v, with %d refusals; want %v", took, refusals, want)
		}
	})
}

func TestAwaitClaimed_SecondJournalComesLate_TheTaskOfTheFirstContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		other := startBalancer(t, s, Options{})
		var holders []*balancer
		var claims []dispatch.Claim
		for _, id := range []string{"early", "late"} {
			holder := startBalancer(t, s.Share(), Options{})
			holder.enqueue(t, id)
			a := <-holder.attach(t, "w").assigned
			holders = append(holders, holder)
			claims = append(claims, dispatch.Claim{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token})
		}
		time.Sleep(3 * time.Second) // until each balancer has seen the others
		holders[1].drainFor(t, 3*other.Limits().ClaimWindow)
		holders[0].drainFor(t, 0)

		other.awaitClaimed(t, claims)

		r, err := other.store.Get(t.Context(), "early")
		if err != nil || r.State != task.Running {
			t.Errorf("the task is %+v, %v; want that it still waits for its worker", r, err)
		}
	})
}

func TestAwaitClaimed_AmongManyOtherClaims_AdoptsBeforeTheNextBeat(t *testing.T) {
	withClaim(t, func(t *testing.T, holder, other *balancer, claims []dispatch.Claim) {
		for i := range 2 * claimPage {
			claims = append(claims, dispatch.Claim{TaskID: fmt.Sprint("a", i), Finished: true})
		}
		claims = append(claims, claims[0], dispatch.Claim{TaskID: "\x00"})
		holder.end()
		time.AfterFunc(250*time.Millisecond, func() { _ = holder.c.Release(t.Context()) })
		if took, _ := other.awaitClaimed(t, claims); took > 400*time.Millisecond || !other.Holds("t") {
			t.Errorf("it took %v, and the task is adopted: %t", took, other.Holds("t"))
		}
		time.Sleep(time.Second)
		if other.c.isHurried() {
			t.Error("the beats are still hurried")
		}
	})
}
