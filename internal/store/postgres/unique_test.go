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
	url, s := ofVersion(t, 8)
	var backlog []task.Change
	for i := range 3000 {
		backlog = append(backlog, storetest.New(storetest.Small(fmt.Sprint("backlog", i), task.Queued)))
	}
	storetest.Write(t, s, backlog...)
	_, _, err := migrate(t.Context(), session(t, url), DefaultCluster, steps, keepOlder)
	check(t, err)
	storetest.Write(t, s, storetest.New(storetest.Unique("early", "v", task.Queued)))
	if s.HasUniqueIndex() {
		t.Error("the step has built the index while writes waited")
	}
	_, err = Migrate(t.Context(), url, MigrateOptions{})
	check(t, err)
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
