package postgres

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestMigrate_LargeTable_GetsTheUniqueIndexAfterItsStep(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 8, storetest.New(storetest.Small("backlog", task.Queued)))
	conn := session(t, url)
	run(t, conn, `INSERT INTO reparto.task (id, journal, function, owner, state, record)
SELECT id || n, journal, function, owner, state, record FROM reparto.task, generate_series(1, 3000) n`)
	_, _, err := migrate(t.Context(), conn, DefaultCluster)
	check(t, err)
	if has, err := readTables(t.Context(), conn); err != nil || has.hasUniqueIndex {
		t.Errorf("the step has built the index while writes waited; error %v", err)
	}
	s := open(t, url, "a")
	storetest.Write(t, s, storetest.New(storetest.Unique("a", "v", task.Queued)))
	verdicts, err := s.Write(t.Context(), []task.Change{storetest.New(storetest.Unique("b", "v", task.Queued))})
	if len(verdicts) == 0 || verdicts[0].Code != task.Conflict {
		t.Errorf("the duplicate gets %v, %v", verdicts, err)
	}
}

// Each balancer has the values in another order. In every second round, its first task is a tick; the other writes
// are divided into lanes.
func TestWrite_TwoBalancersTakeTheSameValues_NeverDeadlock(t *testing.T) {
	t.Parallel()
	const values = 300
	url, rounds := database(t), testkit.Scale(6, 60)
	stores := []*Store{open(t, url, "a"), open(t, url, "b")}
	for round := range rounds {
		var writes sync.WaitGroup
		for number, s := range stores {
			var changes []task.Change
			for i := range values {
				r := storetest.Unique(fmt.Sprint(round, "-", number, "-", i), fmt.Sprint(round, i), task.Queued)
				changes = append(changes, storetest.New(r))
			}
			if number == 1 {
				slices.Reverse(changes)
			}
			if first := changes[0].Record; round%2 == 0 {
				storetest.Write(t, s, storetest.UniqueTick(nil, first.ID, "", "1"))
				changes[0] = storetest.UniqueTick(first, first.ID, "1", "2")
			}
			writes.Go(func() {
				if _, err := s.Write(t.Context(), changes); err != nil {
					t.Error(err)
				}
			})
		}
		writes.Wait()
	}
	if n := ask(t, session(t, url), "SELECT count(*)::text FROM reparto.task"); n != fmt.Sprint(rounds*values) {
		t.Errorf("%d values have %s tasks", rounds*values, n)
	}
}
