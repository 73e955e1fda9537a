package postgres

import (
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit/servers"
)

// A join may not have read the failure yet, or may hold an earlier one.
func TestRetention_FailedDependency_IsKeptOnlyForAnUnfinishedTask(t *testing.T) {
	url := servers.SharedPostgres(t).Database(t)
	if _, _, err := Migrate(t.Context(), url, ""); err != nil {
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
