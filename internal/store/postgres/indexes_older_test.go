package postgres

import (
	"slices"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// wantOlder checks how many indexes there are for older balancers, and what these are told about them.
func wantOlder(t *testing.T, url string, want int) {
	t.Helper()
	conn := session(t, url)
	exist, valid, err := countOlder(t.Context(), conn)
	check(t, err)
	flags, err := readTables(t.Context(), conn)
	check(t, err)
	if i, err := Inspect(t.Context(), url, ""); err != nil || i.Unindexed || i.OlderIndexes != (want > 0) {
		t.Errorf("%+v, error %v", i, err)
	}
	if exist != want || valid != want || flags.grouped != (want > 0) || flags.manualIndexed != (want > 0) {
		t.Errorf("%d indexes, %d of them valid, and %+v; want %d", exist, valid, flags, want)
	}
}

func TestMigrate_IndexesForOlderBalancers_ChangeOnlyOnRequest(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	for _, drop := range []bool{false, true, true, false} {
		_, err := Migrate(t.Context(), url, MigrateOptions{DropOlderIndexes: drop})
		check(t, err)
		closeStore(t, open(t, url, "a"))
		wantOlder(t, url, map[bool]int{false: len(indexesForOlder)}[drop])
	}
	wantOlder(t, database(t), 0) // a balancer has created these tables
}

// The old store has the statements of 0.4.0.
func TestOpen_TasksOfVersionSix_AreListedByKeyAndAsManual(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, n := range map[string]int{"few": 10, "many": testkit.Scale(1500, 3*rangeRows)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, old := ofVersion(t, 6)
			others := storetest.Mixed(n)
			writeNew(t, old, slices.DeleteFunc(others, (*task.Record).Manual))
			store := func(id string) {
				r := storetest.Manual(id, task.Scheduled)
				r.Key = "rare"
				storetest.Write(t, old, storetest.New(r))
			}
			store("z-before")
			s := open(t, url, "new")
			testkit.Eventually(t, "the indexes are complete", s.plain.Load)
			store("z-after")
			wantOlder(t, url, len(indexesForOlder))
			for _, q := range []task.Query{{Key: "rare"}, {Manual: true}} {
				q.Order, q.Limit = task.ByEnqueued, 10
				if page, _, err := s.List(t.Context(), q); err != nil || len(page) != 2 {
					t.Errorf("%+v: %d tasks, want 2; error %v", q, len(page), err)
				}
			}
		})
	}
}

func TestShelves_JournalGetsANewHolder_CountsAreWhereOlderBalancersRead(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, conn := open(t, url, "a"), session(t, url)
	for n, id := range []string{"a", "b", "c"} {
		storetest.Write(t, s, storetest.Cold(id, storetest.QueueShelf, n+1))
	}
	storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 3})
	run(t, conn, "UPDATE reparto.journal SET epoch = epoch + 1")
	const counts = "SELECT (sum(tasks), (SELECT count(*) FROM reparto.shelf_change)) FROM reparto.shelf"
	if got := ask(t, conn, counts); got != "(3,0)" {
		t.Errorf("cold tasks and unsettled changes: %s", got)
	}
}
