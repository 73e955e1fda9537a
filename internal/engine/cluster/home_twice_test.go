package cluster

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// withDyingHome simulates a crash that makes a cluster handle the same requests twice. It starts two balancers, `home`
// and `other`. The function "f" allows one unfinished task for each key, and `home` enforces that limit for the whole
// cluster. So `other` sends requests about tasks of "f" to `home`, as messages in the store. Then withDyingHome does
// the following:
//
//  1. It enqueues the task "first", which runs at `home`.
//  2. It calls `ask`, in which the test sends its requests.
//  3. It cancels "first", and kills `home`, which has handled the messages but has not deleted them yet.
//  4. It waits for `other` to take the messages over and handle them a second time, and returns `other`.
func withDyingHome(t *testing.T, ask func(home, other *balancer)) (adopter *balancer) {
	t.Helper()
	s := memory.New()
	home, other := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{})
	time.Sleep(3 * time.Second) // until each balancer has seen the other's heartbeat
	home.attach(t, "w")
	other.limit(t, task.FunctionLimits{OnLimit: task.KeepFirst})
	if b := other.try(t, ofOneKey("first")); b.Err != nil || !home.Holds("first") {
		t.Fatalf("the first task is not at its home: %v", b.Err)
	}
	synctest.Wait()
	home.store.slowDone.Store(true)
	ask(home, other)
	home.cancelFirst(t)
	home.kill()
	time.Sleep(2 * DefaultLease)
	return other
}

func ofOneKey(id string) task.Task {
	t := durable(id)
	t.Key = "k"
	return t
}

func (b *balancer) cancelFirst(t *testing.T) {
	t.Helper()
	if _, err := b.CancelTask(t.Context(), "first"); err != nil {
		t.Fatal(err)
	}
}

func TestHome_DiesAfterItHasDroppedATask_TheAdopterDoesNotStoreIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		adopter := withDyingHome(t, func(_, other *balancer) {
			err := other.try(t, ofOneKey("second")).Err
			if _, dropped := errors.AsType[*dispatch.KeyInUseError](err); !dropped {
				t.Fatalf("the second task got %v", err)
			}
		})
		if _, err := adopter.Task(t.Context(), "second"); !errors.Is(err, dispatch.ErrTaskNotFound) {
			t.Errorf("the dropped task exists: %v", err)
		}
	})
}

func TestHome_DiesAfterARetry_TheAdopterDoesNotRetryAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		adopter := withDyingHome(t, func(home, other *balancer) {
			home.cancelFirst(t)
			if _, err := other.RetryTask(t.Context(), "first", dispatch.RetryOptions{}); err != nil {
				t.Fatal(err)
			}
		})
		if r := adopter.record(t, "first"); r.State != task.Cancelled {
			t.Errorf("the task is %v", r.State)
		}
	})
}

func TestHome_CannotDeleteARequestToRetry_RetriesOnce(t *testing.T) {
	for _, from := range []string{"", task.FromEnd} {
		homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
			home.enqueue(t, "running", "first")
			home.cancelFirst(t)
			synctest.Wait()
			home.store.noDone.Store(true)
			if _, err := other.RetryTask(t.Context(), "first", dispatch.RetryOptions{Retry: task.Retry{From: from}}); err == nil {
				t.Errorf("from %q: the retry is confirmed, although it may be handled again", from)
			}
			retries := 0
			for second := range 6 {
				home.store.noDone.Store(second < 3)
				time.Sleep(time.Second)
				if home.record(t, "first").State == task.Queued {
					retries++
					home.cancelFirst(t)
				}
			}
			if retries != 1 {
				t.Errorf("from %q: one request has caused %d retries", from, retries)
			}
		})
	}
}

func TestHome_CannotDeleteARequestThatItRefuses_DoesNotReportTheRefusal(t *testing.T) {
	homed(t, task.FunctionLimits{OnLimit: task.KeepFirst}, func(t *testing.T, home, other *balancer, _ *worker) {
		if b := other.try(t, ofOneKey("first")); b.Err != nil {
			t.Fatal(b.Err)
		}
		synctest.Wait()
		home.store.noDone.Store(true)
		err := other.try(t, ofOneKey("second")).Err
		if _, dropped := errors.AsType[*dispatch.KeyInUseError](err); dropped || err == nil {
			t.Errorf("got %v, although a second handling decides what becomes of the task", err)
		}
	})
}

func TestHome_DeletesARequestToRetrySlowly_Retries(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		home.enqueue(t, "running", "first")
		home.cancelFirst(t)
		synctest.Wait()
		home.store.doneReply.Store(int64(3 * time.Second)) // longer than a stop would wait
		if r, err := other.RetryTask(t.Context(), "first", dispatch.RetryOptions{}); err != nil || r.State != task.Queued {
			t.Errorf("%+v, %v, want it queued", r, err)
		}
	})
}

func TestHome_StopsWhileItDeletesARequestToRetry_TheNextHomeRetries(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		home.enqueue(t, "running", "first")
		home.cancelFirst(t)
		synctest.Wait()
		home.store.doneReply.Store(int64(100 * time.Millisecond))
		home.leaveAfter(t, 50*time.Millisecond)
		if r, err := other.RetryTask(t.Context(), "first", dispatch.RetryOptions{}); err != nil || r.State != task.Queued {
			t.Errorf("%+v, %v, want it queued", r, err)
		}
	})
}
