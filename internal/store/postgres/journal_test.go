package postgres

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// journalOf returns the journal that s has for new tasks, as observer sees it.
func journalOf(t testing.TB, s, observer *Store) task.JournalInfo {
	t.Helper()
	all, err := observer.Beat(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, j := range all {
		if j.ID == s.own {
			return j
		}
	}
	t.Fatalf("there is no journal %d", s.own)
	panic("unreachable")
}

func adopt(t testing.TB, by *Store, j task.JournalInfo) {
	t.Helper()
	if adopted, err := by.Adopt(t.Context(), j); err != nil || !adopted {
		t.Fatalf("adopted: %v, error %v", adopted, err)
	}
}

// count returns the number of tasks in a table.
func count(t testing.TB, s *Store, table string) (n int) {
	t.Helper()
	if err := s.reads.QueryRow(context.WithoutCancel(t.Context()), "SELECT count(*) FROM reparto."+table).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// waiting blocks until n sessions of the database wait for a lock.
func waiting(t testing.TB, s *Store, n int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprint(n, " sessions wait for a lock"), func() bool {
		var blocked int
		err := s.reads.QueryRow(t.Context(), "SELECT count(DISTINCT pid) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'").Scan(&blocked)
		if err != nil {
			t.Fatal(err)
		}
		return blocked >= n
	})
}

// gate makes the statements on a table wait for the returned function.
func gate(t testing.TB, url, event, table string) (open func()) {
	t.Helper()
	execute(t, url, `CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_advisory_xact_lock(1); RETURN coalesce(NEW, OLD); END $$`,
		"CREATE TRIGGER gate BEFORE "+event+" ON reparto."+table+" FOR EACH ROW EXECUTE FUNCTION gate()")
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Exec(t.Context(), "SELECT pg_advisory_lock(1)"); err != nil {
		t.Fatal(err)
	}
	return sync.OnceFunc(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
}

// TestBeat_JournalsOfOthers_ShowsWhoHoldsThem: the suite tests what an adoption does.
func TestBeat_JournalsOfOthers_ShowsWhoHoldsThem(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	seen := journalOf(t, a, b)
	if seen.Mine || !seen.Connected || seen.Name != "a" || seen.HolderName != "a" || seen.Holder == "" {
		t.Errorf("b sees a's journal as %+v", seen)
	}
	if _, err := a.Beat(t.Context()); err != nil {
		t.Fatal(err)
	}
	if adopted, err := b.Adopt(t.Context(), seen); err != nil || adopted {
		t.Errorf("a journal that was renewed since was adopted: %v, error %v", adopted, err)
	}
	adopt(t, b, journalOf(t, a, b))
	if j := journalOf(t, a, b); !j.Mine || j.Name != "a" || j.HolderName != "b" {
		t.Errorf("b sees the adopted journal as %+v", j)
	}
	if _, err := a.Beat(t.Context()); !errors.Is(err, task.ErrFenced) {
		t.Errorf("the former holder's beat: %v", err)
	}
}

// TestOpen_AdopterHasLostItsSession_KeepsTheJournal restarts a balancer at a moment when the
// one that has adopted its journal is alive but not connected, such as after a restart of the
// server.
func TestOpen_AdopterHasLostItsSession_KeepsTheJournal(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b, observer := open(t, url, "a"), open(t, url, "b"), open(t, url, "observer")
	adopt(t, b, journalOf(t, a, b))
	b.session.Reset()
	testkit.Eventually(t, "the session has ended", func() bool { return !journalOf(t, b, observer).Connected })
	if again := open(t, url, "a"); again.own == a.own {
		t.Error("the restarted balancer has taken the adopted journal")
	}
	if _, err := b.Beat(t.Context()); err != nil {
		t.Errorf("the adopter: %v", err)
	}
}

func TestOpen_ProcessWithAdoptedJournalWasKilled_TakesAllBack(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b, observer := open(t, url, "a"), open(t, url, "b"), open(t, url, "observer")
	adopt(t, b, journalOf(t, a, b))
	b.session.Reset()
	testkit.Eventually(t, "the session has ended", func() bool { return !journalOf(t, b, observer).Connected })
	again := open(t, url, "b")
	if ids, _, err := again.journals(); err != nil || !slices.Equal(ids, []int32{int32(a.own), int32(b.own)}) || again.own != a.own {
		t.Errorf("it holds the journals %v, and %d for new tasks, %v", ids, again.own, err)
	}
}

// TestAdopt_HolderWritesWithoutPause_NothingComesLate adopts a journal again and again
// while its holder writes to it. No task may appear in it after Adopt has returned.
func TestAdopt_HolderWritesWithoutPause_NothingComesLate(t *testing.T) {
	url := database(t)
	writer, adopter := open(t, url, "writer"), open(t, url, "adopter")
	journal := writer.own
	for range testkit.Scale(20, 200) {
		started, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			for n := 0; ; n++ {
				if _, err := writer.Write(t.Context(), []task.Change{storetest.New(storetest.Small(fmt.Sprint("t", n), task.Queued))}); err != nil {
					if !errors.Is(err, task.ErrFenced) {
						t.Errorf("write: %v", err)
					}
					return
				}
				if n == 1 {
					close(started)
				}
			}
		}()
		<-started
		adopt(t, adopter, journalOf(t, writer, adopter))
		before := count(t, adopter, "task")
		<-ended
		if after := count(t, adopter, "task"); after != before {
			t.Fatalf("%d tasks came after the adoption", after-before)
		}
		// The writer is a new process, and gets the journal back.
		adopter.mu.Lock()
		delete(adopter.held, journal)
		adopter.mu.Unlock()
		writer.mu.Lock()
		writer.held, writer.fenced = map[uint32]uint32{}, nil
		writer.mu.Unlock()
		adopt(t, writer, journalOf(t, writer, writer))
		if _, err := writer.reads.Exec(t.Context(), "DELETE FROM reparto.task"); err != nil {
			t.Fatal(err)
		}
	}
}

// TestAdopt_DuringAWrite_WaitsForItsEnd: a Write that has passed the fence takes effect
// before the adoption.
func TestAdopt_DuringAWrite_WaitsForItsEnd(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, a) // so that a has its connection
	openGate := gate(t, url, "INSERT", "task")
	defer openGate()
	var work sync.WaitGroup
	work.Go(func() { storetest.Write(t, a, storetest.New(storetest.Full("t", task.Queued))) })
	waiting(t, b, 1)
	seen := journalOf(t, a, b)
	adopted := make(chan struct{})
	work.Go(func() {
		adopt(t, b, seen)
		close(adopted)
	})
	select {
	case <-adopted:
		t.Error("the journal was adopted during a Write")
	case <-time.After(100 * time.Millisecond):
	}
	openGate()
	work.Wait()
	storetest.Want(t, b, "t", storetest.Full("t", task.Queued))
}

// TestAdopt_HolderVanishedDuringAWrite_EndsTheWrite: a machine may fail in the middle of a
// statement, and its transaction would keep the lock until the server notices.
func TestAdopt_HolderVanishedDuringAWrite_EndsTheWrite(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, a)
	openGate := gate(t, url, "INSERT", "task")
	defer openGate()
	var work sync.WaitGroup
	work.Go(func() {
		if _, err := a.Write(t.Context(), []task.Change{storetest.New(storetest.Full("t", task.Queued))}); err == nil {
			t.Error("the Write did not fail")
		}
	})
	waiting(t, b, 1)
	adopt(t, b, journalOf(t, a, b))
	work.Wait()
	openGate()
	storetest.Want(t, b, "t", nil)
}

// An adopted journal is deleted once its last task has finished. The balancer continues to
// write, and can run the task again.
func TestBeat_AdoptedJournalIsEmpty_DropsIt(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, a, storetest.New(storetest.Full("t", task.Queued)))
	journal := journalOf(t, a, b)
	crash(t, a)
	adopt(t, b, journal)
	journals := func() int {
		t.Helper()
		if err := b.countTasks(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Beat(t.Context()); err != nil {
			t.Fatal(err)
		}
		all, err := b.Beat(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	if n := journals(); n != 2 {
		t.Fatalf("there are %d journals, want 2: one has a task", n)
	}
	ended := storetest.Full("t", task.Succeeded)
	ended.Journal.ID = journal.ID
	storetest.Write(t, b, storetest.Later(ended, task.Queued))
	if n := journals(); n != 1 {
		t.Errorf("there are %d journals, want 1", n)
	}
	again := storetest.Full("t", task.Queued)
	again.Journal.ID = journal.ID
	storetest.Write(t, b, storetest.Later(again, task.Succeeded))
	if r, err := b.GetMany(t.Context(), []string{"t"}); err != nil || len(r) != 1 || r[0].Journal.ID != b.own {
		t.Errorf("the task is %+v, want one in journal %d; error %v", r, b.own, err)
	}
}

func TestBeat_AnswerToDeletionOfJournalIsLost_IsNotFenced(t *testing.T) {
	t.Parallel()
	url := database(t)
	relay, through := relayed(t, servers.SharedPostgres(t), url)
	a, b, observer := open(t, url, "a"), open(t, through, "b"), open(t, url, "c")
	journal := journalOf(t, a, b)
	crash(t, a)
	adopt(t, b, journal)
	if err := b.countTasks(t.Context()); err != nil {
		t.Fatal(err)
	}
	proceed := gate(t, url, "DELETE", "journal")
	defer proceed()
	var beat sync.WaitGroup
	beat.Go(func() { _, _ = b.Beat(t.Context()) })
	waiting(t, observer, 1)
	relay.Set(servers.Cut)
	beat.Wait()
	proceed()
	testkit.Eventually(t, "the journal is deleted", func() bool { return count(t, observer, "journal") == 2 })
	relay.Set(servers.None)
	if _, err := b.Beat(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestBeat_DeletionOfJournalRunsLate_IsNotFenced(t *testing.T) {
	t.Parallel()
	url := database(t)
	relay, through := relayed(t, servers.SharedPostgres(t), url)
	a, b, observer := open(t, url, "a"), open(t, through, "b"), open(t, url, "c")
	journal := journalOf(t, a, b)
	crash(t, a)
	adopt(t, b, journal)
	if err := b.countTasks(t.Context()); err != nil {
		t.Fatal(err)
	}
	proceed := gate(t, url, "DELETE", "journal")
	defer proceed()
	// The deletion waits before it locks the row, and ignores a request to cancel it.
	execute(t, url, "DROP TRIGGER IF EXISTS gate ON reparto.journal",
		"CREATE TRIGGER gate BEFORE DELETE ON reparto.journal EXECUTE FUNCTION gate()",
		`CREATE OR REPLACE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN LOOP BEGIN
			PERFORM pg_advisory_xact_lock(1); RETURN NULL; EXCEPTION WHEN query_canceled THEN END; END LOOP; END $$`)
	var beat sync.WaitGroup
	beat.Go(func() { _, _ = b.Beat(t.Context()) })
	waiting(t, observer, 1)
	relay.Set(servers.Cut)
	beat.Wait()
	relay.Set(servers.None)
	b.writing <- struct{}{} // as during a Write, when Beat deletes nothing
	_, err := b.Beat(t.Context())
	<-b.writing
	if err != nil {
		t.Fatal(err)
	}
	proceed()
	execute(t, url, "DROP TRIGGER gate ON reparto.journal") // waits for the deletion
	if _, err := b.Beat(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// A balancer whose journal was adopted starts again under its name, which no other process
// has.
func TestOpen_JournalIsHeldByAnother_LogsNoWarning(t *testing.T) {
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	journal := journalOf(t, a, b)
	crash(t, a)
	adopt(t, b, journal)
	var log bytes.Buffer
	again, err := Open(t.Context(), url, Options{Node: "a", Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, again)
	if log.Len() > 0 {
		t.Errorf("the log says %s", &log)
	}
}

func TestOpen_SameName_HasItsTasksAgain(t *testing.T) {
	url := database(t)
	a := open(t, url, "a")
	storetest.Write(t, a, storetest.New(storetest.Full("t", task.Queued)))
	var log bytes.Buffer
	double, err := Open(t.Context(), url, Options{Node: "a", Log: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	if double.own == a.own || !strings.Contains(log.String(), "another process has the name of this balancer") {
		t.Errorf("two processes of one name have the journals %d and %d; the log says %q", a.own, double.own, log.String())
	}
	closeStore(t, double)

	crash(t, a)
	other := open(t, url, "b")
	if other.own == a.own {
		t.Error("a balancer took the journal of another name, which was not released")
	}
	again := open(t, url, "a")
	if page, _, err := again.Load(t.Context(), task.Page{Limit: 9}); err != nil || len(page) != 1 || again.own != a.own {
		t.Errorf("after a crash the balancer has %d tasks and the journal %d, want 1 and %d; error %v", len(page), again.own, a.own, err)
	}
	if _, err := a.Write(t.Context(), nil); !errors.Is(err, task.ErrFenced) {
		t.Errorf("the process before can still write: %v", err)
	}
}

// crash ends the session of s, like the end of its process.
func crash(t testing.TB, s *Store) {
	t.Helper()
	s.session.Reset()
	testkit.Eventually(t, "the server ends the session", func() bool {
		var connected bool
		err := s.reads.QueryRow(t.Context(), "SELECT EXISTS (SELECT FROM pg_locks WHERE objsubid = 1 AND classid::bigint << 32 | objid::bigint = $1)", s.holder).Scan(&connected)
		if err != nil {
			t.Fatal(err)
		}
		return !connected
	})
}

func TestRelease_HeldJournal_IsFreeForOthers(t *testing.T) {
	t.Parallel()
	url := database(t)
	a := open(t, url, "a")
	storetest.Write(t, a, storetest.New(storetest.Full("t", task.Queued)))
	if err := a.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Write(t.Context(), nil); !errors.Is(err, task.ErrFenced) {
		t.Errorf("a Write after Release: %v", err)
	}
	b := open(t, url, "b")
	if b.own != a.own {
		t.Errorf("the next balancer has the journal %d, want %d", b.own, a.own)
	}
	page, _, err := b.Load(t.Context(), task.Page{Limit: 9})
	if err != nil || len(page) != 1 || page[0].Journal.ID != b.own {
		t.Errorf("it loads %v, error %v", page, err)
	}
}
