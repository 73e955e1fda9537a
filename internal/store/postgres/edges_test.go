package postgres

import (
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestDependents_TablesOfVersionThree_AreIndexedAndKeepWhatIsNeeded(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	needed, unneeded := storetest.Small("a", task.Succeeded), storetest.Small("b", task.Succeeded)
	needed.ForgetAt, unneeded.ForgetAt = time.Now(), time.Now()
	url := ofVersion(t, 3, storetest.New(needed), storetest.New(unneeded), storetest.Dependent("x", task.Scheduled, "a"), storetest.Dependent("y", task.Cancelled, "c"))
	execute(t, url, "DELETE FROM reparto.outcome WHERE id = 'failed'")
	s := open(t, url, "old")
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
