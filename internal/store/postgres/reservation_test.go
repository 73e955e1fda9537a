package postgres

import (
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// stopReserving closes a store as a balancer does whose drain has timed out.
func stopReserving(t *testing.T, s *Store) {
	t.Helper()
	s.Reserve()
	check(t, s.Close(testkit.Patience))
}

// withTask stores a task in the journal of s.
func withTask(t *testing.T, s *Store, id string, state task.State) *Store {
	t.Helper()
	storetest.Write(t, s, storetest.New(storetest.Full(id, state)))
	return s
}

func TestReserve_Release_KeepsOnlyJournalsWithRunningTasks(t *testing.T) {
	t.Parallel()
	url := database(t)
	a := withTask(t, open(t, url, "a"), "runs", task.Running)
	b := withTask(t, open(t, url, "b"), "waits", task.Queued)
	observer := open(t, url, "observer")
	adopt(t, a, journalOf(t, b, a))
	a.Reserve()
	_, err := a.Beat(t.Context())
	check(t, err)
	if j := journalOf(t, b, observer); !j.Reserved || j.AwaitsRestart() {
		t.Errorf("during the drain, a journal is %+v", j)
	}
	stopReserving(t, a)
	if j := journalOf(t, a, observer); !j.AwaitsRestart() {
		t.Errorf("the journal with a running task is %+v", j)
	}
	if j := journalOf(t, b, observer); !isFree(j) {
		t.Errorf("the journal with a queued task is %+v", j)
	}
	adopt(t, observer, journalOf(t, a, observer))
	if j := journalOf(t, a, observer); j.Reserved {
		t.Errorf("after its adoption, the journal is %+v", j)
	}
}

func TestRelease_WithoutReserve_FreesRunningTasks(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, observer := withTask(t, open(t, url, "a"), "runs", task.Running), open(t, url, "observer")
	check(t, a.Close(time.Minute))
	if j := journalOf(t, a, observer); !isFree(j) {
		t.Errorf("the journal is %+v", j)
	}
}

func TestOpen_ReservedJournals_GoOnlyToTheSameName(t *testing.T) {
	t.Parallel()
	url := database(t)
	a := withTask(t, open(t, url, "a"), "first", task.Running)
	b := withTask(t, open(t, url, "b"), "second", task.Running)
	adopt(t, b, journalOf(t, a, b))
	stopReserving(t, b)
	for _, name := range []string{"a", "c"} {
		if other := open(t, url, name); other.own == a.own || other.own == b.own {
			t.Errorf("%s has taken a journal that b has reserved", name)
		}
	}
	again := open(t, url, "b")
	for _, previous := range []*Store{a, b} {
		if j := journalOf(t, previous, again); !j.Mine || j.Reserved {
			t.Errorf("after the restart, a journal is %+v", j)
		}
	}
	// The cluster receives its answers in the first journal that it holds. Any other is deleted once it is empty.
	if again.own != a.own {
		t.Errorf("new tasks go to the journal %d, want the first one, %d", again.own, a.own)
	}
}
