package postgres

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// migrateAside starts a migration, and returns what it waits for, and its end.
func migrateAside(t *testing.T, url string) (waits chan string, done chan error) {
	t.Helper()
	waits, done = make(chan string, 100), make(chan error, 1)
	testkit.Background(t, func(ctx context.Context) error {
		_, err := Migrate(ctx, url, MigrateOptions{Waiting: func(sessions string) { waits <- sessions }})
		done <- err
		return nil
	})
	return waits, done
}

// awaitReport returns when a migration has named the session conn.
func awaitReport(t *testing.T, waits chan string, conn *pgx.Conn) {
	t.Helper()
	want := fmt.Sprintf("session %d of the user reparto (pg_dump)", conn.PgConn().PID())
	for got := ""; !strings.Contains(got, want); {
		got = testkit.Receive(t, "a report of "+want, waits)
	}
}

func TestMigrate_LongTransactions_AreNamedAndAwaited(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, holds := range map[string]string{
		"with a lock":     "BEGIN; SELECT FROM reparto.task",
		"with a snapshot": "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := ofVersion(t, 6, asNew(storetest.Mixed(800))...)
			dump := session(t, url+"&application_name=pg_dump")
			run(t, dump, holds)
			// The second limit needs PostgreSQL 17. The wait for the snapshot lasts longer than these.
			run(t, session(t, url), `DO $$ DECLARE limit_name text; BEGIN
FOR limit_name IN SELECT name FROM pg_settings WHERE name IN ('statement_timeout', 'transaction_timeout') LOOP
	EXECUTE format('ALTER DATABASE %I SET %s = 1500', current_database(), limit_name);
END LOOP; END $$`)
			waits, done := migrateAside(t, url)
			awaitReport(t, waits, dump)
			writeBeside(t, url)
			run(t, dump, "COMMIT")
			check(t, testkit.Receive(t, "the end of the migration", done))
		})
	}
}

// Autovacuum of a large table lasts for hours, and gives way only to those who wait for a second.
func TestAlter_AutovacuumRuns_GetsPastIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := servers.NewPostgres(t)
	url := server.Database(t)
	conn := session(t, url)
	_, _, err := takeSteps(t.Context(), conn, DefaultCluster, steps[:6], "")
	check(t, err)
	const slowVacuum = `ALTER TABLE reparto.outcome_rest
SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1, autovacuum_vacuum_insert_threshold = 1)`
	execute(t, url, slowVacuum, fillOutcomes, "ALTER SYSTEM SET autovacuum_naptime = 1", "SELECT pg_reload_conf()")
	vacuums := func() bool {
		return ask(t, conn, `SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE relation = 'reparto.outcome_rest'::regclass AND backend_type = 'autovacuum worker'`) == "1"
	}
	testkit.Eventually(t, "autovacuum runs", vacuums)
	_, done := migrateAside(t, url)
	check(t, testkit.Receive(t, "the end of the migration", done))

	s := open(t, url, "a")
	testkit.Eventually(t, "autovacuum runs again", vacuums)
	check(t, s.partition(t.Context(), 1))
}

// Step 4 looks whether there are tasks, and only later creates the trigger for new ones.
func TestMigrate_StepFour_AdmitsNoTaskBeforeItsTrigger(t *testing.T) {
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	conn := session(t, url)
	_, _, err := takeSteps(t.Context(), conn, DefaultCluster, steps[:3], "")
	check(t, err)
	run(t, conn, `CREATE FUNCTION public.want_lock() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	ASSERT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND relation = 'reparto.note'::regclass
		AND mode = 'ShareRowExclusiveLock'), 'a task with dependencies can be stored now';
END $$;
CREATE EVENT TRIGGER want_lock ON ddl_command_start WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION public.want_lock()`)
	_, _, err = takeSteps(t.Context(), conn, DefaultCluster, steps[:4], "")
	check(t, err)
}
