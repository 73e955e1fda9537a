package postgres

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// verdict writes one change and returns the verdict on it.
func verdict(t testing.TB, s *Store, c task.Change) task.VerdictCode {
	t.Helper()
	verdicts, err := s.Write(t.Context(), []task.Change{c})
	if err != nil {
		t.Fatal(err)
	}
	if verdicts == nil {
		return task.Stored
	}
	return verdicts[0].Code
}

// TestWrite_IDOfATaskThatJustEnds_IsAConflict: the insertion waits for the end of the other
// task, and then finds no row.
func TestWrite_IDOfATaskThatJustEnds_IsAConflict(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, a, storetest.New(storetest.Full("t", task.Running)))
	storetest.Write(t, b)
	openGate := gate(t, url, "INSERT", "outcome")
	defer openGate()
	var work sync.WaitGroup
	work.Go(func() { storetest.Write(t, a, storetest.Later(storetest.Full("t", task.Failed), task.Running)) })
	waiting(t, b, 1)
	work.Go(func() {
		if code := verdict(t, b, storetest.New(storetest.Small("t", task.Queued))); code != task.Conflict {
			t.Errorf("the verdict is %d", code)
		}
	})
	waiting(t, a, 2)
	openGate()
	work.Wait()
	storetest.Want(t, b, "t", storetest.Full("t", task.Failed))
	if n := count(t, b, "task"); n != 0 {
		t.Errorf("%d tasks are left", n)
	}
}

func TestWrite_TwoBalancersRetryATask_OneHasIt(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	storetest.Write(t, a, storetest.New(storetest.Full("t", task.Failed)))
	again := storetest.Later(storetest.Full("t", task.Queued), task.Failed)
	storetest.Write(t, b, again)
	if code := verdict(t, a, again); code != task.Conflict {
		t.Errorf("the verdict on the second retry is %d", code)
	}
	if r, err := a.Get(t.Context(), "t"); err != nil || r.Journal.ID != b.own {
		t.Errorf("the task is %+v, error %v; want it in the journal %d", r, err, b.own)
	}
	storetest.Write(t, b, again) // as after a lost answer
	storetest.Write(t, b, storetest.Later(storetest.Full("t", task.Succeeded), task.Queued))
	if code := verdict(t, a, again); code != task.Conflict {
		t.Errorf("the verdict on a retry of a task that has succeeded meanwhile is %d", code)
	}
	storetest.Want(t, a, "t", storetest.Full("t", task.Succeeded))
}

// TestWrite_AfterALostAnswer_FindsTheTask: the caller can't know that a change took effect,
// and continues from the state before it.
func TestWrite_AfterALostAnswer_FindsTheTask(t *testing.T) {
	t.Parallel()
	relay, url := relayed(t, servers.SharedPostgres(t), database(t))
	s := open(t, url, "a")
	for _, c := range []struct {
		name              string
		stored, lost, now task.State
	}{
		{"finished, and retried by hand since", task.Running, task.Failed, task.Queued},
		{"finished twice", task.Running, task.Failed, task.Succeeded},
		{"retried by hand, and finished since", task.Failed, task.Queued, task.Succeeded},
		{"retried by hand, and running since", task.Failed, task.Queued, task.Running},
	} {
		// The connection prepares each statement before its first use.
		storetest.Write(t, s, storetest.New(storetest.Full("first", c.stored)))
		storetest.Write(t, s, storetest.Later(storetest.Full("first", c.lost), c.stored))
		storetest.Write(t, s, task.Change{Forget: "first"}, storetest.New(storetest.Full(c.name, c.stored)))
		recoveries := s.Recoveries()
		relay.Set(servers.LoseAnswers)
		if _, err := s.Write(t.Context(), []task.Change{storetest.Later(storetest.Full(c.name, c.lost), c.stored)}); err == nil {
			t.Fatal("the Write did not fail")
		}
		relay.Set(servers.None)
		storetest.Want(t, s, c.name, storetest.Full(c.name, c.lost)) // it took effect
		storetest.Write(t, s, storetest.Later(storetest.Full(c.name, c.now), c.stored))
		storetest.Want(t, s, c.name, storetest.Full(c.name, c.now))
		if s.Recoveries() == recoveries {
			t.Errorf("%s: the recovery is not counted", c.name)
		}
	}
}

// TestWrite_EarlierOneStillUnderWay_TakesEffectFirstOrNever: a Write whose context has ended
// may still be on its way to the server.
func TestWrite_EarlierOneStillUnderWay_TakesEffectFirstOrNever(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	storetest.Write(t, s)
	old, err := s.writes.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer old.Release()
	f := &transaction{s: s, lane: &s.lanes[0], sortedTasks: &sortedTasks{}}
	if f.journals, f.epochs, err = s.journals(); err != nil {
		t.Fatal(err)
	}
	if err := f.sort(fold([]task.Change{storetest.New(storetest.Full("t", task.Queued))}).entries); err != nil {
		t.Fatal(err)
	}
	f.begin()
	f.queueNew(false)
	s.unsure = true
	storetest.Write(t, s, task.Change{Forget: "t", Unfinished: true}) // on another connection
	if err := old.SendBatch(t.Context(), &f.batch).Close(); !isCode(err, fenced) {
		t.Errorf("the earlier Write took effect after the later one: %v", err)
	}
	storetest.Want(t, s, "t", nil)
}

// TestWrite_ServerFaults_FailUntilMended runs the suite's case of a failing store with the
// faults of a server. Each is caused twice.
func TestWrite_ServerFaults_FailUntilMended(t *testing.T) {
	t.Parallel()
	t.Run("stopped, then killed", func(t *testing.T) {
		t.Parallel()
		p := servers.NewPostgres(t)
		stop := p.Stop
		failUntilMended(t, p.Database(t), func() (mend func()) {
			stop(t)
			stop = p.Kill
			return func() { p.Start(t) }
		})
	})
	admin := servers.SharedPostgres(t).URL("postgres")
	for name, fault := range map[string]func(t *testing.T, url, name string) (mend func()){
		"connections ended": func(t *testing.T, _, name string) func() {
			execute(t, admin, "ALTER DATABASE "+name+" ALLOW_CONNECTIONS false", endSessions+"'"+name+"'")
			return func() { execute(t, admin, "ALTER DATABASE "+name+" ALLOW_CONNECTIONS true") }
		},
		"read-only": func(t *testing.T, _, name string) func() {
			execute(t, admin, "ALTER DATABASE "+name+" SET default_transaction_read_only = on", endSessions+"'"+name+"'")
			return func() {
				execute(t, admin, "ALTER DATABASE "+name+" RESET default_transaction_read_only", endSessions+"'"+name+"'")
			}
		},
		"statement timeout": func(t *testing.T, url, _ string) func() { return lockTable(t, url) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := database(t)
			u, err := pgx.ParseConfig(url)
			if err != nil {
				t.Fatal(err)
			}
			failUntilMended(t, url, func() func() { return fault(t, url, u.Database) })
		})
	}
}

// TestWrite_DiskFull_FailsUntilThereIsSpace has a database on a small disk, without its log.
func TestWrite_DiskFull_FailsUntilThereIsSpace(t *testing.T) {
	server := servers.SharedPostgres(t)
	dir, err := os.MkdirTemp(server.Dir, "disk-")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", dir).CombinedOutput(); err != nil {
		testkit.Missing(t, "mount", fmt.Errorf("%w: %s", err, out))
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	if out, err := exec.Command("chown", "--reference="+server.Dir, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	admin := server.URL("postgres")
	execute(t, admin, "CREATE TABLESPACE small LOCATION '"+dir+"'", "CREATE DATABASE small TABLESPACE small")
	t.Cleanup(func() { execute(t, admin, "DROP DATABASE small WITH (FORCE)", "DROP TABLESPACE small") })
	s := open(t, server.URL("small"), "a")
	old := storetest.New(storetest.Full("old", task.Queued))
	storetest.Write(t, s, old)

	filler := filepath.Join(dir, "filler")
	_ = os.WriteFile(filler, make([]byte, 32<<20), 0o600) // as much as there is space for
	large := storetest.Full("large", task.Queued)
	large.Payload = make([]byte, 1<<20)
	for range 2 {
		if _, err := s.Write(t.Context(), []task.Change{storetest.New(large)}); err == nil || !strings.Contains(err.Error(), "free space on the server's disk") {
			t.Errorf("a write to a full disk: %v", err)
		}
	}
	storetest.Want(t, s, "old", old.Record)
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	storetest.Write(t, s, task.Change{Forget: "large", Unfinished: true}, storetest.New(large))
	storetest.Want(t, s, "large", large)
}

const endSessions = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = "

func failUntilMended(t *testing.T, url string, fault func() (mend func())) {
	t.Helper()
	s, err := Open(t.Context(), url, Options{Node: "a", Migrate: true, Lease: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, s)
	const failing = "a write that fails"
	i := slices.IndexFunc(storetest.Cases, func(c storetest.Case) bool { return c.Name == failing })
	storetest.Cases[i].Run(t, storetest.Backend{Store: s, Expires: true, Break: func(storetest.Fault) func() { return fault() }})
}

func TestStore_Closed_SaysSo(t *testing.T) {
	t.Parallel()
	s := open(t, database(t), "a")
	closeStore(t, s)
	if _, err := s.Write(t.Context(), nil); !errors.Is(err, errClosed) {
		t.Errorf("write: %v", err)
	}
	if _, err := s.Get(t.Context(), "t"); !errors.Is(err, errClosed) {
		t.Errorf("get: %v", err)
	}
	closeStore(t, s)
}

// TestWrite_RepeatedCallHasFinishedElsewhere_TaskDoesNotRunAgain stores a task late: its client
// got no answer, and repeated the call at another balancer, which has finished the task.
func TestWrite_RepeatedCallHasFinishedElsewhere_TaskDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	url := database(t)
	a, b := open(t, url, "a"), open(t, url, "b")
	for _, retention := range []time.Duration{0, time.Minute, 24 * time.Hour, 7 * 24 * time.Hour, 1000 * time.Hour} {
		r := storetest.Small(uuid.NewV7().String(), task.Queued)
		r.OwnID, r.Durable = true, &task.Durable{Retention: retention}
		storetest.Write(t, b, storetest.New(r))
		done := storetest.Small(r.ID, task.Succeeded)
		done.ForgetAt = time.Now().Add(retention)
		storetest.Write(t, b, storetest.Later(done, task.Queued))
		late := r.Clone()
		late.FreshID = true
		verdicts, err := a.Write(t.Context(), []task.Change{storetest.New(late)})
		if err != nil || len(verdicts) != 1 || verdicts[0].Code != task.Conflict {
			t.Errorf("retention %v: %+v, %v, want a conflict", retention, verdicts, err)
		}
	}
	if n := count(t, a, "task"); n != 0 {
		t.Errorf("%d tasks would run again", n)
	}
}
