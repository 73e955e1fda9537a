package postgres

import (
	"errors"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"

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
	testkit.Long(t)
	t.Parallel()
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
	if _, _, err := migrate(t.Context(), conn, DefaultCluster, steps, restoreOlder); err != nil { // and then it is interrupted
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

func TestList_LongHistory_ReadsOnlyTheRowsOfItsPage(t *testing.T) {
	testkit.Long(t)
	url := database(t)
	s := open(t, url, "a")
	queries := append(storetest.LongHistory(t, s), task.Query{EnqueuedFrom: time.Now(), Limit: 10})
	for order := task.ByID; order <= task.ByFinished; order++ {
		queries = append(queries, task.Query{Order: order, Limit: 10})
	}
	queries = append(queries, task.Query{Order: task.ByEnqueued, Function: "f", Before: task.TimePosition(storetest.Epoch.UnixNano(), "id-00100"), Limit: 10})
	read := regexp.MustCompile(`(?:actual .*rows=|Rows Removed by Filter: )(\d+)`)
	for _, statistics := range []string{"SELECT", "ANALYZE"} {
		execute(t, url, statistics)
		all := plans(t, url, s, func() {
			for _, q := range queries {
				if _, _, err := s.List(t.Context(), q); err != nil {
					t.Fatal(err)
				}
			}
		})
		if len(all) < len(queries) || len(all) > 2*len(queries) {
			t.Errorf("%d statements for %d pages", len(all), len(queries))
		}
		for _, plan := range all {
			for _, found := range read.FindAllStringSubmatch(plan, -1) {
				if rows, _ := strconv.Atoi(found[1]); rows > 11 {
					t.Fatalf("after %s, %d rows were read:\n%s", statistics, rows, plan)
				}
			}
		}
	}
}

// The outcome of a failed task may be in the partition of another day than that of a success.
func TestWrite_RepeatedCallHasFailedElsewhere_TaskDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	s, err := Open(t.Context(), database(t), Options{Node: "a", FailedRetention: 7 * day})
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, s)
	for own, kept := range map[time.Duration]time.Duration{0: 7 * day, 3 * day: 3 * day} {
		r := storetest.Small(uuid.Must(uuid.NewV7()).String(), task.Queued)
		r.OwnID, r.FreshID, r.Durable = true, true, &task.Durable{Retention: day, FailedRetention: own}
		failed := r.Clone()
		failed.State, failed.ForgetAt = task.Failed, time.Now().Add(kept)
		storetest.Write(t, s, storetest.New(failed))
		if verdicts, err := s.Write(t.Context(), []task.Change{storetest.New(r)}); err != nil || len(verdicts) != 1 || verdicts[0].Code != task.Conflict {
			t.Errorf("kept for %v: %+v, %v; want a conflict", kept, verdicts, err)
		}
	}
}
