package postgres

import (
	"errors"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/servers"
)

// A join may not have read the failure yet, or may hold an earlier one.
func TestRetention_FailedDependency_IsKeptOnlyForAnUnfinishedTask(t *testing.T) {
	url := servers.SharedPostgres(t).Database(t)
	if _, err := Migrate(t.Context(), url, MigrateOptions{}); err != nil {
		t.Fatal(err)
	}
	s, err := Open(t.Context(), url, Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeStore(t, s) })
	storetest.Write(t, s, storetest.Dependent("x", task.Scheduled, "a"), storetest.Dependent("y", task.Cancelled, "b"))
	storetest.WantEdges(t, s, []string{"a", "b"}, "a x", "b y")
	needed, unneeded := storetest.Small("a", task.Failed), storetest.Small("b", task.Failed)
	needed.ForgetAt, unneeded.ForgetAt = time.Now(), time.Now()
	storetest.Write(t, s, storetest.New(needed), storetest.New(unneeded))

	if err := errors.Join(s.partition(t.Context(), 2), s.deleteOutcomes(t.Context())); err != nil {
		t.Fatal(err)
	}
	const left = "SELECT coalesce(string_agg(id, ' '), '') FROM reparto.outcome WHERE id IN ('a', 'b')"
	if got := ask(t, session(t, url), left); got != "a" {
		t.Errorf("the failures %q are kept, want a", got)
	}
}

func TestRetention_Child_IsKeptWhileItsParentMayAskForIt(t *testing.T) {
	t.Parallel()
	s, kept := open(t, database(t), "a"), map[string]bool{}
	var changes []task.Change
	add := func(id string, state task.State) {
		parent := storetest.Parent(id, state)
		parent.ForgetAt = time.Now().Add(100 * time.Hour)
		changes = append(changes, storetest.New(parent))
		for _, ended := range []task.State{task.Succeeded, task.Failed} {
			child := storetest.Child(id, ended.String(), ended)
			child.ForgetAt = time.Now().Add(-time.Second)
			changes, kept[child.ID] = append(changes, storetest.New(child)), state != task.Succeeded
			grandchild := storetest.Child(child.ID, "below", task.Failed)
			grandchild.ForgetAt = child.ForgetAt
			if state != task.Succeeded {
				changes, kept[grandchild.ID] = append(changes, storetest.New(grandchild)), ended == task.Failed
			}
		}
	}
	add("done", task.Succeeded)
	add("failed", task.Failed)
	for _, length := range []int{1, '\n', 'A', '\\', task.MaxIDLen} {
		add(strings.Repeat("p", length), task.Scheduled)
	}
	storetest.Write(t, s, changes...)
	if err := errors.Join(s.partition(t.Context(), 2), s.deleteOutcomes(t.Context())); err != nil {
		t.Fatal(err)
	}
	for id, want := range kept {
		if r, err := s.Get(t.Context(), id); err != nil || (r != nil) != want {
			t.Errorf("%s: kept is %v, want %v; error %v", id, r != nil, want, err)
		}
	}
}

func TestRetention_DescendantsWithoutSuccess_AreKeptAsLongAsTheirRun(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	states := []task.State{task.Failed, task.Failed, task.Cancelled, task.Expired, task.Failed}
	var ids []string
	// The first descendants are in the partition of their day, and the others are too old to have one.
	for run, lapsed := range map[string]time.Duration{"recent": time.Second, "old": 365 * 24 * time.Hour} {
		lineage := storetest.Lineage(run, time.Now().Add(-lapsed), states...)
		lineage[0].ForgetAt = time.Now().Add(100 * time.Hour)
		for _, r := range lineage {
			storetest.Write(t, s, storetest.New(r))
			ids = append(ids, r.ID)
		}
	}
	wantAfterSweeps := func(want int) {
		t.Helper()
		for range states { // a sweep may delete only one level
			if err := errors.Join(s.partition(t.Context(), 2), s.deleteOutcomes(t.Context())); err != nil {
				t.Fatal(err)
			}
			execute(t, url, "UPDATE reparto.outcome_rest SET forget_at = forget_at - interval '25 hours'")
		}
		found, err := s.GetMany(t.Context(), ids)
		if err != nil || len(found) != want {
			t.Fatalf("%d tasks are kept, want %d; error %v", len(found), want, err)
		}
	}
	wantAfterSweeps(len(ids))
	execute(t, url, "UPDATE reparto.outcome SET forget_at = now() WHERE id IN ('recent', 'old')")
	wantAfterSweeps(2) // the runs wait for the end of their partition
}
