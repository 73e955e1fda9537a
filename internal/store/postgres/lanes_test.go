package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

const inAllLanes = maxLanes * laneRows

// unrelated returns new tasks that fill all lanes.
func unrelated(prefix string) (changes []task.Change) {
	for i := range inAllLanes {
		r := storetest.Small(fmt.Sprintf("%s%04d", prefix, i), task.Queued)
		r.Key = r.ID
		changes = append(changes, storetest.New(r))
	}
	return changes
}

// openLanes opens the spare connections, however many the other tests use.
func openLanes(t *testing.T, s *Store) *Store {
	s.spare.looked = time.Now().Add(time.Hour)
	s.spare.fill(t.Context())
	return s
}

// transactions returns how many have stored the tasks with a prefix.
func transactions(t *testing.T, s *Store, prefix string) int {
	t.Helper()
	return count(t, s, "task WHERE id IN (SELECT min(id) FROM reparto.task WHERE id ^@ '"+prefix+"' GROUP BY xmin::text)")
}

// endOtherSessions returns when the server has closed all connections to a database.
func endOtherSessions(t *testing.T, url string) {
	t.Helper()
	conn := session(t, url)
	testkit.Eventually(t, "the sessions have ended", func() bool {
		return ask(t, conn, `SELECT count(pg_terminate_backend(pid))::text FROM pg_stat_activity
WHERE datname = current_database() AND pid <> pg_backend_pid()`) == "0"
	})
}

func TestLanes_ConflictAndRefusal_ConcernOnlyTheirChanges(t *testing.T) {
	t.Parallel()
	url := database(t)
	execute(t, url, "ALTER TABLE reparto.task ADD CHECK (id <> 'a0070')")
	s, changes := openLanes(t, open(t, url, "a")), unrelated("a")
	storetest.Write(t, s, changes[200])
	verdicts, err := s.Write(t.Context(), changes)
	if err != nil || len(verdicts) != inAllLanes || count(t, s, "task") != inAllLanes-1 || s.lanes[2].count.stored != 1 {
		t.Fatal(verdicts, err)
	}
	for i, v := range verdicts {
		if want := map[int]task.VerdictCode{70: task.Refused, 200: task.Conflict}[i]; v.Code != want {
			t.Errorf("change %d: %v, want %v", i, v, want)
		}
	}
}

func TestLanes_DatabaseLacksOne_NextWriteStoresNothing(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, inAllLanes} {
		url := database(t)
		s := openLanes(t, open(t, url, "a"))
		storetest.Write(t, s, unrelated("a")...)
		name, body := s.lanes[2].count.row(0)
		execute(t, url, fmt.Sprintf(`UPDATE reparto.setting SET body = '\x%x' WHERE name = '\x%x'`, body, name))
		_, err := s.Write(t.Context(), unrelated("b")[:n])
		if stored := transactions(t, s, "b"); !errors.Is(err, task.ErrWentBack) || stored > 0 {
			t.Errorf("%d tasks: %d transactions and %v, want ErrWentBack", n, stored, err)
		}
	}
}

func TestLanes_JournalWasAdopted_NoneIsStored(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, other := openLanes(t, open(t, url, "a")), open(t, url, "b")
	adopt(t, other, journalOf(t, s, other))
	if _, err := s.Write(t.Context(), unrelated("a")); !errors.Is(err, task.ErrFenced) || count(t, other, "task") > 0 {
		t.Errorf("%d tasks and %v, want ErrFenced", count(t, other, "task"), err)
	}
}

func assigned(changes []task.Change) (later []task.Change) {
	for _, c := range changes {
		r := c.Record.Clone()
		r.State = task.Running
		next := storetest.Later(r, task.Queued)
		next.WasCold = c.Cold != nil
		later = append(later, next)
	}
	return later
}

func TestLanes_OneIsLate_WriteFailsAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, changes := openLanes(t, open(t, url, "a")), unrelated("a")
	storetest.Write(t, s, changes...)
	ctx, cancel := context.WithCancel(t.Context())
	conn, done := session(t, url), make(chan error, 1)
	run(t, conn, "BEGIN; SELECT FROM reparto.task WHERE id = 'a0100' FOR UPDATE")
	go func() {
		_, err := s.Write(ctx, assigned(changes))
		done <- err
	}()
	testkit.Eventually(t, "the other lanes are stored", func() bool {
		return count(t, s, "task WHERE state = 3") == inAllLanes-laneRows
	})
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	run(t, conn, "ROLLBACK")
	storetest.Write(t, s, assigned(changes)...)
	if n := count(t, s, "task WHERE state = 3"); n != inAllLanes {
		t.Errorf("%d tasks run", n)
	}
}

func TestShelves_SettledWhileALaneIsOpen_CountItsTasks(t *testing.T) {
	t.Parallel()
	url := database(t)
	s, lane := open(t, url, "a"), session(t, url)
	storetest.Write(t, s, storetest.Cold("a", storetest.QueueShelf, 1))
	storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 1})
	run(t, lane, `BEGIN; SELECT reparto.fence(ARRAY[id], ARRAY[epoch]) FROM reparto.journal;
INSERT INTO reparto.shelf_change SELECT * FROM reparto.shelf`)
	storetest.Write(t, s, storetest.Cold("b", storetest.QueueShelf, 2))
	check(t, s.countTasks(t.Context()))
	run(t, lane, "COMMIT")
	storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 3})
}

func TestLanes_ColdTasks_AreDividedAndCounted(t *testing.T) {
	t.Parallel()
	s, changes := openLanes(t, open(t, database(t), "a")), unrelated("a")
	storetest.WantShelves(t, s, map[task.Shelf]int{})
	s.settled = time.Now().Add(time.Hour)
	for i := range changes {
		changes[i].Record.Seq, changes[i].Cold = uint64(i+1), storetest.Cold("", storetest.QueueShelf, i+1).Cold
	}
	storetest.Write(t, s, changes...)
	if n := transactions(t, s, "a"); n != maxLanes {
		t.Errorf("%d transactions", n)
	}
	storetest.Write(t, s, assigned(changes[10:])...)
	storetest.WantShelves(t, s, map[task.Shelf]int{storetest.QueueShelf: 10})
}

func TestWrite_IdleConnectionsWereClosed_Succeeds(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, inAllLanes} {
		url := database(t)
		s := openLanes(t, open(t, url, "a"))
		storetest.Write(t, s)
		endOtherSessions(t, url)
		storetest.Write(t, s, unrelated("a")[:n]...)
		if got := ask(t, session(t, url), "SELECT count(*)::text FROM reparto.task"); got != fmt.Sprint(n) {
			t.Errorf("%s tasks, want %d", got, n)
		}
	}
}

// A repeat would find its own new tasks, and report conflicts.
func TestWrite_AnswerIsLost_IsNotRepeated(t *testing.T) {
	t.Parallel()
	s, calls := open(t, database(t), "a"), 0
	lost := errors.New("the answer is lost")
	err := s.whileHeld(t.Context(), func(conn *pgxpool.Conn) error {
		calls++
		check(t, s.alone().run(t.Context(), conn, nil, false))
		s.lanes[0].count.stored--
		return lost
	})
	if !errors.Is(err, lost) || calls != 1 {
		t.Errorf("%d calls, error %v", calls, err)
	}
	s.lanes[0].count.stored--
	if left, err := s.leftOf(t.Context(), []part{{lane: &s.lanes[0], err: lost}}); !errors.Is(err, lost) {
		t.Errorf("%d lanes are repeated, error %v", len(left), err)
	}
}

func TestLanes_FewConnectionsAreFree_TakeNone(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := servers.NewPostgres(t)
	url := server.URL("postgres")
	s, writes := open(t, url, "a"), 0
	lanesOfWrite := func(s *Store) int {
		writes++
		prefix := fmt.Sprint(writes, "-")
		s.spare.looked = time.Time{}
		storetest.Write(t, s, unrelated(prefix)...)
		return transactions(t, s, prefix)
	}
	testkit.Eventually(t, "a write has all lanes", func() bool { return lanesOfWrite(s) == maxLanes })
	closeStore(t, s)
	for _, limited := range []string{"ROLE reparto", "DATABASE postgres"} {
		s := openLanes(t, open(t, url, "a"))
		execute(t, url, "ALTER "+limited+" CONNECTION LIMIT 20")
		if n := lanesOfWrite(s); n != 1 {
			t.Errorf("%s has a limit: %d lanes", limited, n)
		}
		testkit.Eventually(t, "the spare ones are closed", func() bool { return s.spare.pool.Stat().TotalConns() == 0 })
		execute(t, url, "ALTER "+limited+" CONNECTION LIMIT -1")
	}
	pooled := strings.Replace(url, "127.0.0.1:"+server.Port, server.Pooler(t, "session"), 1)
	if n := lanesOfWrite(openLanes(t, open(t, pooled, "b"))); n != 1 {
		t.Errorf("behind a pooler: %d lanes", n)
	}
}
