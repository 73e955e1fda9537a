//go:build unix

package compat

import (
	"archive/zip"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protojson"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// outboxRows wait in a fixture of the outbox. They must not age.
const outboxRows = `
SELECT reparto_outbox.enqueue('plain', 'año');
SELECT reparto_outbox.enqueue_bytes('detailed', '\x00ff', '{"task_id":"detailed","key":"tenant ñ","priority":2,"max_attempts":7,
	"metadata":{"größe":"10 €"},"delay":"1892160000s","attempt_timeout":"60s","retention":"3600s","failed_retention":"7200s",
	"backoff":{"initial":"5s","multiplier":3,"maximum":"60s"},"on_finish":{"function":"notify"}}');
SELECT reparto_outbox.enqueue('timed', '', '{"taskId":"timed","runAt":"2090-01-31T18:00:00+01:00"}');
SELECT reparto_outbox.enqueue('join', '', '{"task_id":"join","after":{"task_ids":["detailed","timed"],"always":true}}');
SELECT reparto_outbox.enqueue('orphan', '', '{"task_id":"refused","after":{"task_ids":["missing"]}}');`

// The outbox has one file of SQL, which upgrades each earlier version. This is the last release's version, and the
// SHA-256 of its file.
const (
	releasedOutbox    = 7
	releasedOutboxSum = "25463a3affd31a423ccd08c4206f4c26e51b4cea886e1f61613bc51f1d7af560"
)

// newestOutbox returns the version of the outbox that today's programs install, and its SQL.
func newestOutbox(t *testing.T) (version int, sql []byte) {
	t.Helper()
	const file = "../../border/outbox/schema/%d.sql"
	for _, path := range must(filepath.Glob("../../border/outbox/schema/*.sql"))(t) {
		var n int
		must(fmt.Sscanf(filepath.ToSlash(path), file, &n))(t)
		version = max(version, n)
	}
	return version, must(os.ReadFile(fmt.Sprintf(file, version)))(t)
}

// A database that has this version never runs its SQL again, so a change would reach only new ones.
func TestOutboxSchema_Released_ChangesOnlyWithItsVersion(t *testing.T) {
	version, sql := newestOutbox(t)
	sum := fmt.Sprintf("%x", sha256.Sum256(sql))
	if version <= releasedOutbox && sum != releasedOutboxSum {
		t.Errorf("version %d has the sum %s, want %s: undo the change, and add a version", version, sum, releasedOutboxSum)
	}
}

// With -fixture.by, the test adds a fixture instead: an outbox with rows, and the tasks that the
// relay of its version made of them.
func TestFixtures_EachVersionOfTheOutbox_HasOne(t *testing.T) {
	t.Run("outbox", func(t *testing.T) {
		if *fixtureBy == "" {
			newest, _ := newestOutbox(t)
			for i := range newest {
				if len(fixtures(t, fmt.Sprintf("outbox-%d-*", i+1))) == 0 {
					t.Errorf("version %d has no fixture: run .ci/fixture COMMIT outbox with a commit that writes it", i+1)
				}
			}
			return
		}
		by, url, dir := programs(*fixtureBy), servers.SharedPostgres(t).Database(t), t.TempDir()
		conn := installOutbox(t, by, url)
		must(conn.Exec(t.Context(), outboxRows))(t)
		var version int
		check(t, conn.QueryRow(t.Context(), "SELECT reparto_outbox.schema_version()").Scan(&version))
		if version >= 3 {
			must(conn.Exec(t.Context(), `SELECT reparto_outbox.enqueue('approve', '', '{"task_id":"ask","manual":true}')`))(t)
		}
		if version >= 4 {
			must(conn.Exec(t.Context(), `SELECT reparto_outbox.send_bytes('timed', 'año', '\x00ff', 'first')`))(t)
		}
		if version >= 6 {
			const twice = `SELECT reparto_outbox.enqueue('index', '', '{"unique":"año","unique_until_start":true}')
FROM generate_series(1, 2)`
			must(conn.Exec(t.Context(), twice))(t)
		}
		check(t, os.WriteFile(filepath.Join(dir, "outbox.sql"), servers.SharedPostgres(t).Dump(t, url), 0o600))
		tasks := must(protojson.MarshalOptions{Multiline: true}.Marshal(relayAll(t, by, url, conn).tasks))(t)
		check(t, os.WriteFile(filepath.Join(dir, "tasks.json"), tasks, 0o600))
		pack(t, "outbox", version, by, dir)
	})
}

func TestOutbox_OfEarlierVersion_RelaysTheSameTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, path := range fixtures(t, "outbox-*") {
		files := must(zip.OpenReader(path))(t)
		url, want := servers.SharedPostgres(t).Restore(t, must(fs.ReadFile(files, "outbox.sql"))(t)), newContents()
		check(t, protojson.Unmarshal(must(fs.ReadFile(files, "tasks.json"))(t), want.tasks))
		check(t, files.Close())
		got := relayAll(t, today(t), url, installOutbox(t, today(t), url))
		compare(t, got.tasks.Tasks, want.tasks.Tasks, (*pb.Task).GetTaskId, want.fields())
	}
}

func TestOutbox_OfToday_WorksWithTheFirstRelay(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	first, url := released(t, "598de77a"), servers.SharedPostgres(t).Database(t)
	installOutbox(t, today(t), url)
	conn := installOutbox(t, first, url) // which changes nothing
	must(conn.Exec(t.Context(), outboxRows+`SELECT reparto_outbox.enqueue('f', '', '{"id":7,"ttl":"7d","after":"timed"}')`))(t)
	if got := relayAll(t, first, url, conn).tasks.Tasks; len(got) != 5 {
		t.Errorf("the tasks are %v; want 5", got)
	}
}

func TestOutbox_SignalsBesideAnEarlierRelay_StayUntouched(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	earlier, url := released(t, "57b4b32f"), servers.SharedPostgres(t).Database(t)
	conn := installOutbox(t, today(t), url)
	must(conn.Exec(t.Context(), outboxRows+`SELECT reparto_outbox.send('timed', 'message', 'kept')`))(t)
	if got := relayTasks(t, earlier, url, conn).contents().tasks.GetTasks(); len(got) != 4 {
		t.Errorf("the tasks are %v; want 4", got)
	}
	if p := earlier.start(t, "outbox", "discard", "--all", "--from", url); p.Exit() != 0 {
		t.Fatal(p.Output())
	}
	var waiting int
	check(t, conn.QueryRow(t.Context(), "SELECT count(*) FROM reparto_outbox.signal WHERE refusal IS NULL").Scan(&waiting))
	if waiting != 1 {
		t.Errorf("%d signals wait; want 1", waiting)
	}
}

func installOutbox(t *testing.T, by programs, url string) *pgx.Conn {
	t.Helper()
	if p := by.start(t, "outbox", "install", url); p.Exit() != 0 {
		t.Fatal(p.Output())
	}
	conn := must(pgx.Connect(t.Context(), url))(t)
	t.Cleanup(func() { conn.Close(t.Context()) })
	return conn
}

// relayTasks starts a relay, and returns its balancer once that has the tasks.
func relayTasks(t *testing.T, by programs, url string, conn *pgx.Conn) *balancer {
	t.Helper()
	b := by.startBalancer(t, anyPort, "--http", "", "--store", "memory:", "--max-ttl", lifetime.String())
	by.start(t, "outbox", "--from", url, "--balancer", b.address)
	testkit.Eventually(t, "only the refused row is left", func() (done bool) {
		check(t, conn.QueryRow(t.Context(), "SELECT count(*) = 1 AND count(refusal) = 1 FROM reparto_outbox.task").Scan(&done))
		return done
	})
	return b
}

// relayAll returns the tasks of an outbox, without the times that depend on when they were relayed.
func relayAll(t *testing.T, by programs, url string, conn *pgx.Conn) contents {
	t.Helper()
	b := relayTasks(t, by, url, conn)
	var hasSignals bool
	check(t, conn.QueryRow(t.Context(), "SELECT to_regclass('reparto_outbox.signal') IS NOT NULL").Scan(&hasSignals))
	testkit.Eventually(t, "no signal is left", func() bool {
		return !hasSignals || must(conn.Exec(t.Context(), "SELECT FROM reparto_outbox.signal"))(t).RowsAffected() == 0
	})
	c := b.contents()
	for _, task := range c.tasks.Tasks {
		for _, signal := range task.GetSignals() {
			signal.SendTime = nil
		}
		task.EnqueueTime, task.ExpireTime = nil, nil
		if task.Waiting != nil {
			task.RunAt = nil
		}
	}
	return c
}
