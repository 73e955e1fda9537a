package link

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// handOverStored lets a stored task begin at an exclusive worker of a peer. Its owner then gets a spare worker.
func handOverStored(t *testing.T, change func(*task.Task)) (owner *node, far, spare *worker) {
	t.Helper()
	n, functions := newNetwork(), []string{"f"}
	owner = start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{})
	peer := start(t, n, "b", dispatch.Options{}, Options{})
	far = peer.workAs(t, dispatch.Registration{WorkerID: "far", Slots: 1, Functions: functions, Exclusive: functions}, nil)
	meet()
	stored := newTask("f")
	stored.ID, stored.Durable = "t", &task.Durable{TTL: time.Hour, Retention: time.Hour}
	change(&stored)
	batch := []dispatch.Enqueuing{{Task: stored}}
	if owner.Enqueue(t.Context(), batch); batch[0].Err != nil {
		t.Fatal(batch[0].Err)
	}
	far.task(t, 0)
	return owner, far, owner.work(t, "spare", 1, nil, "f")
}

func TestHandOver_ExclusiveHandlerOutlivesItsTimeout_RetryWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner, far, spare := handOverStored(t, func(t *task.Task) { t.AttemptTimeout = 5 * time.Second })
		time.Sleep(time.Minute)
		if x, err := owner.ExplainTask(t.Context(), "t"); err != nil || !x.Overdue || spare.count() > 0 {
			t.Fatalf("got %+v, %v, and %d retries", x, err, spare.count())
		}
		first := far.task(t, 0)
		stopped := &task.Failure{Reason: task.ReasonCancelled}
		far.Results([]dispatch.Result{{TaskID: first.TaskID, Attempt: first.Attempt, Token: first.Token, Failure: stopped}})
		spare.task(t, 0)
	})
}

func TestHandOver_StreamBreaksAtThePeer_OnlyAJobWaitsForTheClaimWindow(t *testing.T) {
	for isCall, want := range map[bool]time.Duration{false: 20 * time.Second, true: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			_, far, spare := handOverStored(t, func(t *task.Task) { t.Durable.Submitted = isCall })
			far.Detach(dispatch.ErrBroken)
			broke := time.Now()
			spare.task(t, 0)
			if waited := time.Since(broke).Truncate(time.Second); waited != want {
				t.Errorf("it has waited %v, want %v", waited, want)
			}
		})
	}
}
