package dispatch

import (
	"slices"
	"testing"
	"testing/synctest"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

// wantFrozen freezes a task of function f, and cancels the one that it waits for.
func wantFrozen(t *testing.T, d *Dispatcher, id, awaited string) {
	t.Helper()
	ses := attach(t, d, "w", 5, "f")
	if err := d.FreezeTasks(t.Context(), []task.Record{{Task: task.Task{ID: id}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.CancelTask(t.Context(), awaited); err != nil {
		t.Fatal(err)
	}
	for _, want := range [][]string{nil, {id}} {
		if ids := startsWithin(t, ses, FreezeTime*3/4); !slices.Equal(ids, want) {
			t.Fatalf("these tasks have started: %v; want %v", ids, want)
		}
		checkInvariants(t, d)
	}
}

func waitingJoin(after string) task.Task {
	join := ofFunction("f", alwaysAfter("join", after))
	join.Durable.After.OmitResults = true
	return join
}

func TestFreezeTasks_JoinIsAdopted_StartsOnlyAfterTheFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wantFrozen(t, adoptBehindBallast(t, latestOnly, waitingJoin("0-0")), "join", "0-0")
	})
}

func TestFreezeTasks_TaskWaitsForAnOlderTask_StartsOnlyAfterTheFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Store: memory.New(), FileLimits: map[string]task.FunctionLimits{"f": latestOnly}})
		newer := requestFor("k", "new")
		newer.Durable.Submitted = true // so it may not replace the older one
		enqueueGraph(t, d, dependent("idle"), requestFor("k", "old", "idle"), newer)
		wantFrozen(t, d, "new", "old")
	})
}
