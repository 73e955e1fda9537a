package postgres

import (
	"fmt"
	"slices"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestWrite_AssignmentsOfWarmTasks_AddNoIndexEntry(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, conn, changes := open(t, url, "a"), session(t, url), unrelated("a")[:100]
	run(t, conn, "CREATE EXTENSION pageinspect SCHEMA public")
	storetest.Write(t, s, changes...)
	storetest.Write(t, s, assigned(changes)...)
	if n := ask(t, conn, "SELECT count(*)::text FROM bt_page_items('reparto.task_pkey', 1)"); n != "100" {
		t.Errorf("100 tasks have %s entries", n)
	}
}

// The old store has the statements of 0.5.0, since it does not look at the tables again.
func TestMigrate_ToPhases_ListsEachState(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	want := map[task.State][]string{}
	var changes []task.Change
	write := func(c task.Change) {
		changes = append(changes, c)
		for state, ids := range want {
			want[state] = slices.DeleteFunc(ids, func(id string) bool { return id == c.Record.ID })
		}
		for _, state := range []task.State{task.None, c.Record.State} {
			want[state] = append(want[state], c.Record.ID)
		}
	}
	kinds := func(id string) []task.Change {
		return []task.Change{
			storetest.Cold(id, storetest.QueueShelf, 1), storetest.Cold(id, storetest.LineShelf, 1),
			storetest.New(storetest.Full(id, task.Scheduled)), storetest.New(storetest.Full(id, task.Queued)),
			storetest.New(storetest.Full(id, task.Running)),
		}
	}
	writeEachTransition := func(prefix string) {
		for i := range 5 * 5 {
			all := kinds(fmt.Sprint(prefix, i))
			from, to := all[i/5], all[i%5]
			if write(from); i/5 != i%5 {
				to.New, to.Was, to.WasCold = false, from.Record.State, from.Cold != nil
				write(to)
			}
		}
	}
	writeEachTransition("before")
	url := ofVersion(t, 7, changes...)
	execute(t, url, "TRUNCATE reparto.outcome")
	s := open(t, url, "old")
	changes = nil
	writeEachTransition("after")
	for _, c := range changes {
		storetest.Write(t, s, c)
	}
	for state, ids := range want {
		slices.Sort(ids)
		for _, q := range []task.Query{{}, {Order: task.ByEnqueued}, {Function: kinds("")[0].Record.Function}} {
			q.State, q.Limit = state, 100
			page, _, err := s.List(t.Context(), q)
			var got []string
			for _, r := range page {
				got = append(got, r.ID)
			}
			if slices.Sort(got); err != nil || !slices.Equal(got, ids) {
				t.Errorf("%+v: %v, want %v; error %v", q, got, ids, err)
			}
		}
	}
}
