package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
)

func TestWaitTask_ColdAtAnother_StaysColdAndIsReported(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		o := a.Options()
		o.Balance.Window = 4
		if err := a.SetLimits(o); err != nil {
			t.Fatal(err)
		}
		for i := range 40 {
			a.enqueue(t, fmt.Sprint("t", i))
		}
		brief, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := b.WaitTask(brief, "t30"); err != nil || a.Holds("t30") {
			t.Errorf("the wait has brought the task into its holder's memory, or failed: %v", err)
		}
		during := a.Account().Usage()[account.Calls]
		time.Sleep(reportLife + time.Minute)
		if after := a.Account().Usage()[account.Calls]; during == 0 || after != 0 {
			t.Errorf("the request takes %d bytes, and %d after its time", during, after)
		}

		const delay = 5432 * time.Millisecond // between two polls
		time.AfterFunc(delay, func() { _, _ = a.CancelTask(t.Context(), "t31") })
		began := time.Now()
		if r, err := b.WaitTask(t.Context(), "t31"); err != nil || r.State != task.Cancelled || time.Since(began) != delay {
			t.Errorf("got %+v, %v after %v; want the outcome after %v", r, err, time.Since(began), delay)
		}
		synctest.Wait()
	})
}

func TestReports_AnotherRetriesTheTaskDuringAnUnsureWrite_RequestEnds(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		brief, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := b.WaitTask(brief, "t"); err != nil {
			t.Fatal(err)
		}
		during := a.Account().Usage()[account.Calls]
		a.store.unsure.Store(true)
		brief, cancel = context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, _ = a.CancelTask(brief, "t")
		if _, err := b.RetryTask(t.Context(), "t", dispatch.RetryOptions{}); err != nil {
			t.Fatal(err)
		}
		a.store.unsure.Store(false)
		time.Sleep(5 * time.Second)
		if after := a.Account().Usage()[account.Calls]; during == 0 || after != 0 {
			t.Errorf("the request takes %d bytes, and %d after the task has left", during, after)
		}
	})
}
