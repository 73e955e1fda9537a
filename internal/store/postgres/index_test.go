package postgres

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"uuid"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func writeNew(t testing.TB, s *Store, records []*task.Record) {
	t.Helper()
	storetest.Write(t, s, asNew(records)...)
}

func TestOpen_LargeTablesOfVersionOne_AllTasksAreListedInOrder(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := append(storetest.Mixed(2100), storetest.Full("failed", task.Failed))
	url := ofVersion(t, 1, asNew(all[:2000])...)
	conn := session(t, url)
	_, _, err := migrate(t.Context(), conn, DefaultCluster) // and then it is interrupted
	check(t, err)
	if ask(t, conn, "SELECT indexed FROM reparto.meta") == "true" {
		t.Error("the step has indexed large tables, while all writes waited")
	}
	const refusal = `the indexes of the tables are not complete: run "reparto store migrate"`
	if _, err := Open(t.Context(), url, Options{}); err == nil || !strings.Contains(err.Error(), refusal) {
		t.Fatalf("without Options.Migrate: %v", err)
	}

	s := open(t, url, "migrates")

	if invalid := ask(t, conn, "SELECT string_agg(indexrelid::regclass::text, ' ') FROM pg_index WHERE NOT indisvalid"); invalid != "" {
		t.Errorf("invalid indexes: %s", invalid)
	}
	writeNew(t, s, all[2000:2100])
	storetest.WantOrders(t, s, all, 300)
}

func TestOpen_EachEarlierVersion_GetsTheIndexesOfNewTables(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const indexes = `SELECT string_agg(indexname, ' ' ORDER BY indexname) FROM pg_indexes
WHERE schemaname = 'reparto' AND tablename IN ('task', 'mail')`
	want := ask(t, session(t, database(t)), indexes)
	for _, name := range replacedIndexes {
		if slices.Contains(strings.Fields(want), strings.TrimPrefix(name, "reparto.")) {
			t.Errorf("new tables have the index %s", name)
		}
	}
	manual := storetest.Manual("z", task.Scheduled)
	manual.Key = "rare"
	for version := 1; version < len(steps); version++ {
		url := ofVersion(t, version, storetest.New(manual))
		s := open(t, url, "new")
		if got := ask(t, session(t, url), indexes); got != want {
			t.Errorf("version %d gets the indexes %s, want %s", version, got, want)
		}
		for _, q := range []task.Query{{Key: "rare"}, {Manual: true}, {State: task.Scheduled}} {
			q.Order, q.Limit = task.ByEnqueued, 10
			if page, _, err := s.List(t.Context(), q); err != nil || len(page) != 1 {
				t.Errorf("version %d, %+v: %d tasks, want 1; error %v", version, q, len(page), err)
			}
		}
		closeStore(t, s)
	}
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
		r := storetest.Small(uuid.NewV7().String(), task.Queued)
		r.OwnID, r.FreshID, r.Durable = true, true, &task.Durable{Retention: day, FailedRetention: own}
		failed := r.Clone()
		failed.State, failed.ForgetAt = task.Failed, time.Now().Add(kept)
		storetest.Write(t, s, storetest.New(failed))
		if verdicts, err := s.Write(t.Context(), []task.Change{storetest.New(r)}); err != nil || len(verdicts) != 1 || verdicts[0].Code != task.Conflict {
			t.Errorf("kept for %v: %+v, %v; want a conflict", kept, verdicts, err)
		}
	}
}
