package postgres

import (
	"errors"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func writeNew(t testing.TB, s *Store, records []*task.Record) {
	t.Helper()
	changes := make([]task.Change, len(records))
	for i, r := range records {
		changes[i] = storetest.New(r)
	}
	storetest.Write(t, s, changes...)
}

// The old store uses the statements of the release 2fe0fd13, before and after the migration.
func TestMigrate_LargeTablesAndAnOlderBalancer_AllTasksAreListedInOrder(t *testing.T) {
	url, old := versionOne(t)
	all := append(storetest.Mixed(800), storetest.Full("failed", task.Failed))
	writeNew(t, old, all[:700])
	s, err := Open(t.Context(), url, Options{Node: "new"})
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, s)
	if _, _, err := s.List(t.Context(), task.Query{Order: task.ByEnqueued}); !errors.Is(err, task.ErrUnindexed) {
		t.Errorf("an order by time without its index: %v", err)
	}
	if page, _, err := s.List(t.Context(), task.Query{Key: "k", EnqueuedFrom: storetest.Epoch, Limit: 5}); err != nil || len(page) != 5 {
		t.Errorf("filters without an index: %d tasks, %v", len(page), err)
	}

	conn := session(t, url)
	if _, _, err := migrate(t.Context(), conn, DefaultCluster, steps); err != nil { // and then it is interrupted
		t.Fatal(err)
	}
	if _, _, err := s.List(t.Context(), task.Query{Order: task.ByFinished}); !errors.Is(err, task.ErrUnindexed) {
		t.Errorf("the step has indexed large tables, while all writes waited: %v", err)
	}
	open(t, url, "migrates")
	testkit.Eventually(t, "the indexes are built", func() bool { return ask(t, conn, "SELECT indexed FROM reparto.meta") == "true" })
	if invalid := ask(t, conn, "SELECT string_agg(indexrelid::regclass::text, ' ') FROM pg_index WHERE NOT indisvalid"); invalid != "" {
		t.Errorf("invalid indexes: %s", invalid)
	}

	writeNew(t, old, all[700:800])
	replaced := storetest.Full("replaced", task.Failed)
	writeNew(t, s, []*task.Record{replaced})
	replaced.Finished = storetest.Epoch
	storetest.Write(t, old, storetest.Later(replaced, task.Failed))
	if old.upgraded.Load() {
		t.Fatal("the old store has used the new columns")
	}
	storetest.WantOrders(t, s, append(all, replaced), 300)
}
