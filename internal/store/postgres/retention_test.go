package postgres

import (
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// partitions returns the number of partitions with a day.
func partitions(t testing.TB, s *Store) (n int) {
	t.Helper()
	if err := s.reads.QueryRow(t.Context(), `SELECT count(*) FROM pg_class WHERE relname ~ '^outcome_[0-9]{8}$' AND relkind = 'r'`).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestPartition_DaysPass_DropsTheirOutcomes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := open(t, database(t), "a")
	kept := map[string]time.Duration{"today": 0, "tomorrow": 24 * time.Hour, "in 6 days": 6 * 24 * time.Hour, "in a year": 365 * 24 * time.Hour, "since a year": -365 * 24 * time.Hour}
	for id, in := range kept {
		r := storetest.Full(id, task.Succeeded)
		r.ForgetAt = time.Now().Add(in)
		storetest.Write(t, s, storetest.New(r))
	}
	never := storetest.Full("never", task.Failed)
	never.ForgetAt = time.Time{}
	storetest.Write(t, s, storetest.New(never))
	exist := func(when string, want ...string) {
		t.Helper()
		found, err := s.GetMany(t.Context(), []string{"today", "tomorrow", "in 6 days", "in a year", "since a year", "never"})
		if err != nil || len(found) != len(want) {
			t.Errorf("%s there are %d tasks, want %q; error %v", when, len(found), want, err)
		}
		for _, id := range want {
			if r, err := s.Get(t.Context(), id); err != nil || r == nil {
				t.Errorf("%s the task %q does not exist, error %v", when, id, err)
			}
		}
		if n := partitions(t, s); n != partitionDays {
			t.Errorf("%s there are %d partitions", when, n)
		}
	}
	exist("at first", "today", "tomorrow", "in 6 days", "in a year", "since a year", "never")
	if err := s.deleteOutcomes(t.Context()); err != nil {
		t.Fatal(err)
	}
	exist("after an hour", "today", "tomorrow", "in 6 days", "in a year", "never")
	for _, c := range []struct {
		days int
		want []string
	}{
		{0, []string{"today", "tomorrow", "in 6 days", "in a year", "never"}},
		{2, []string{"in 6 days", "in a year", "never"}},
		{14, []string{"in a year", "never"}},
	} {
		if err := s.partition(t.Context(), c.days); err != nil {
			t.Fatal(err)
		}
		exist(time.Now().AddDate(0, 0, c.days).Format(time.DateOnly), c.want...)
	}
}

// TestPartition_MissingForSomeTime_IsCreatedLater: outcomes without a partition are
// stored elsewhere, and don't prevent its creation.
func TestPartition_MissingForSomeTime_IsCreatedLater(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	execute(t, url, "DROP TABLE reparto.outcome_"+time.Now().UTC().AddDate(0, 0, 5).Format("20060102"))
	r := storetest.Full("t", task.Succeeded)
	r.ForgetAt = time.Now().AddDate(0, 0, 5)
	storetest.Write(t, s, storetest.New(r))
	if err := s.partition(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if n := partitions(t, s); n != partitionDays {
		t.Errorf("there are %d partitions", n)
	}
	storetest.Want(t, s, "t", r)
}

// TestPartition_TableInUse_FailsSoon: writes wait for the locks that it needs.
func TestPartition_TableInUse_FailsSoon(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	unlock := lockTable(t, url)
	defer unlock()
	if err := s.partition(t.Context(), 1); !isBusy(err) {
		t.Errorf("got %v", err)
	}
	b := open(t, url, "b") // which has partitions for days
	unlock()
	storetest.Write(t, b, storetest.New(storetest.Full("t", task.Queued)))
	if err := b.countTasks(t.Context()); err != nil {
		t.Fatal(err)
	}
	if j := journalOf(t, b, s); j.Tasks != 1 {
		t.Errorf("the journal has %d tasks", j.Tasks)
	}
}
