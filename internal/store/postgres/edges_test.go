package postgres

import (
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestDependents_TablesOfVersionThree_AreIndexedAndKeepWhatIsNeeded(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	if _, _, err := migrate(t.Context(), session(t, url), DefaultCluster, steps[:3], restoreOlder); err != nil {
		t.Fatal(err)
	}
	s, err := Open(t.Context(), url, Options{Node: "old"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeStore(t, s) })
	needed, unneeded := storetest.Small("a", task.Succeeded), storetest.Small("b", task.Succeeded)
	needed.ForgetAt, unneeded.ForgetAt = time.Now(), time.Now()
	storetest.Write(t, s, storetest.New(needed), storetest.New(unneeded), storetest.Dependent("x", task.Scheduled, "a"), storetest.Dependent("y", task.Cancelled, "c"))
	if _, err := s.Dependents(t.Context(), task.EdgeQuery{Dependencies: []string{"a"}, Limit: 1}); !errors.Is(err, task.ErrNoEdges) {
		t.Errorf("without the index: %v", err)
	}
	if _, err := Migrate(t.Context(), url, MigrateOptions{}); err != nil {
		t.Fatal(err)
	}
	storetest.WantEdges(t, s, []string{"a", "c"}, "a x", "c y")

	storetest.Write(t, s, task.Change{Forget: "y"})
	execute(t, url, "UPDATE reparto.edge SET check_at = now() - interval '1 day'")
	if err := errors.Join(s.partition(t.Context(), 2), s.deleteOutcomes(t.Context()), s.sweepEdges(t.Context())); err != nil {
		t.Fatal(err)
	}
	const left = "SELECT string_agg(id, ' ' ORDER BY id) FROM (SELECT id FROM reparto.outcome UNION ALL SELECT task FROM reparto.edge) rest"
	if got := ask(t, session(t, url), left); got != "a x" {
		t.Errorf("outcomes and edges: %q, want the outcome a and the edge of x", got)
	}
}
