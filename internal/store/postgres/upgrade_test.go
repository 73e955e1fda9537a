package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

const publish = "CREATE PUBLICATION changes FOR ALL TABLES"

// session returns a connection beside the stores, which ends with the test.
func session(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

// ask returns the only value of a query, as text.
func ask(t *testing.T, conn *pgx.Conn, query string) (value string) {
	t.Helper()
	if err := conn.QueryRow(t.Context(), "SELECT coalesce(("+query+")::text, '')").Scan(&value); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return value
}

// fillOutcomes makes today's partition and the default one large.
const fillOutcomes = `INSERT INTO reparto.outcome (id, journal, function, owner, state, forget_at, drop_on, record)
SELECT 'o' || n, 1, 'f', '', 4, at, reparto.drop_on(at), repeat('r', 1000)::bytea
FROM generate_series(1, 3000) n, LATERAL (SELECT now() + n % 2 * interval '100 days') t (at)`

const withoutIdentity = `SELECT string_agg(relname, ' ') FROM pg_class c WHERE relnamespace = 'reparto'::regnamespace AND relkind IN ('r', 'p')
AND NOT (relreplident = 'd' AND EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indisvalid))`

func TestTables_EachOne_HasAReplicaIdentity(t *testing.T) {
	t.Parallel()
	url := database(t)
	execute(t, url, publish)
	if err := open(t, url, "a").partition(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if tables := ask(t, session(t, url), withoutIdentity); tables != "" {
		t.Errorf("these tables need a primary key, or a publication stops their changes: %s", tables)
	}
}

func TestOpen_PublishedTablesOfVersionOne_GetTheirKeyAndKeepTheirRows(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := ofVersion(t, 1)
	execute(t, url, fillOutcomes,
		"INSERT INTO reparto.outcome SELECT * FROM reparto.outcome WHERE id IN ('o1', 'o2')",
		"INSERT INTO reparto.outcome SELECT id, journal, function, owner, 5, forget_at + '1s', drop_on, record FROM reparto.outcome WHERE id = 'o3'",
		publish)
	s, conn := open(t, url, "new"), session(t, url)
	for query, want := range map[string]string{
		withoutIdentity:                    "",
		"SELECT version FROM reparto.meta": fmt.Sprint(len(steps)),
		"SELECT (count(*), count(DISTINCT id)) FROM reparto.outcome":                                                               "(3002,3001)",
		"SELECT count(*) FROM pg_index WHERE indrelid = 'reparto.outcome_rest'::regclass AND indexrelid::regclass::text !~ '_by_'": "3",
	} {
		if got := ask(t, conn, query); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
	storetest.Write(t, s, storetest.Later(storetest.Full("failed", task.Queued), task.Failed))
	storetest.Want(t, s, "failed", storetest.Full("failed", task.Queued))
}

func TestMigrate_DuringABackup_LetsBalancersWriteAndResumes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := ofVersion(t, 1)
	execute(t, url, fillOutcomes)
	backup, conn := session(t, url), session(t, url)
	if _, err := backup.Exec(t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM reparto.outcome"); err != nil {
		t.Fatal(err)
	}
	const indexing = " FROM pg_stat_progress_create_index WHERE datname = current_database() AND phase = 'waiting for old snapshots'"
	done := make(chan error, 3)
	begin := func() {
		go func() {
			_, err := Migrate(t.Context(), url, MigrateOptions{})
			done <- err
		}()
	}
	waits := func() bool { return ask(t, conn, "SELECT count(*)"+indexing) == "1" }
	begin()
	testkit.Eventually(t, "the index waits for the backup", waits)
	ask(t, conn, "SELECT pg_terminate_backend(pid)"+indexing)
	if err := testkit.Receive(t, "the end of the first attempt", done); err == nil {
		t.Fatal("an interrupted migration reports success")
	}
	begin()
	begin()
	writeBeside(t, url)
	if _, err := backup.Exec(t.Context(), "COMMIT"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := testkit.Receive(t, "the end of a migration", done); err != nil {
			t.Fatal(err)
		}
	}
	if tables := ask(t, conn, withoutIdentity); tables != "" {
		t.Errorf("without a key: %s", tables)
	}
	if n := ask(t, conn, "SELECT count(*) FROM reparto.outcome WHERE id = 'meanwhile'"); n != "1" {
		t.Errorf("%s outcomes of the time of the migration remain", n)
	}
}

// TestMigrate_TableInUse_DoesNotQueueForItsLock: writes would wait behind that request.
func TestMigrate_TableInUse_DoesNotQueueForItsLock(t *testing.T) {
	t.Parallel()
	url := ofVersion(t, 1)
	if _, err := session(t, url).Exec(t.Context(), "BEGIN; SELECT FROM reparto.outcome"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := takeSteps(t.Context(), session(t, url), DefaultCluster, steps, ""); !errors.As(err, new(*inUseError)) {
		t.Errorf("got %v, want no request for a lock", err)
	}
}

func TestWrite_OneChangeCanNeverSucceed_OthersAreStored(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	trigger := func(code string) string {
		return fmt.Sprintf(`CREATE FUNCTION forbid() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no' USING ERRCODE = '%s'; END $$;
CREATE TRIGGER forbid BEFORE INSERT ON reparto.task FOR EACH ROW WHEN (new.id = 'failed') EXECUTE FUNCTION forbid()`, code)
	}
	for code, cause := range map[string]string{noIdentity: trigger(noIdentity), "42501": trigger("42501"), "XX001": trigger("XX001")} {
		t.Run(code, func(t *testing.T) {
			url := database(t)
			s := open(t, url, "a")
			storetest.Write(t, s, storetest.New(storetest.Full("failed", task.Failed)))
			execute(t, url, cause)
			verdicts, err := s.Write(t.Context(), []task.Change{
				storetest.New(storetest.Full("a", task.Queued)),
				storetest.Later(storetest.Full("failed", task.Queued), task.Failed),
				storetest.New(storetest.Full("z", task.Succeeded)),
			})
			if err != nil || len(verdicts) != 3 || verdicts[1].Code != task.Refused || !strings.Contains(verdicts[1].Reason, code) {
				t.Fatalf("got %+v, %v; want the second change refused", verdicts, err)
			}
			for id, state := range map[string]task.State{"a": task.Queued, "failed": task.Failed, "z": task.Succeeded} {
				storetest.Want(t, s, id, storetest.Full(id, state))
			}
			if n := ask(t, session(t, url), "SELECT count(*) FROM (SELECT FROM reparto.task UNION ALL SELECT FROM reparto.outcome) t"); n != "3" {
				t.Errorf("the tables have %s rows, want 3", n)
			}
		})
	}
}

// TestWrite_NoOutcomeCanBeStored_RefusesNone: a refusal would lose the result.
func TestWrite_NoOutcomeCanBeStored_RefusesNone(t *testing.T) {
	t.Parallel()
	url := database(t)
	s := open(t, url, "a")
	storetest.Write(t, s, storetest.New(storetest.Full("t", task.Queued)))
	finish := storetest.Later(storetest.Full("t", task.Succeeded), task.Queued)
	execute(t, url, "ALTER TABLE reparto.outcome RENAME TO aside")
	if verdicts, err := s.Write(t.Context(), []task.Change{finish}); err == nil {
		t.Fatalf("got %+v, want an error", verdicts)
	}
	execute(t, url, "ALTER TABLE reparto.aside RENAME TO outcome")
	storetest.Write(t, s, finish)
}
