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
SELECT reparto_outbox.enqueue('orphan', '', '{"task_id":"refused","after":{"task_ids":["missing"]}}');
SELECT reparto_outbox.enqueue('approve', '', '{"task_id":"ask","manual":true}');
SELECT reparto_outbox.send_bytes('timed', 'año', '\x00ff', 'first');
SELECT reparto_outbox.enqueue('index', '', '{"unique":"año","unique_until_start":true}') FROM generate_series(1, 2);`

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
		check(t, os.WriteFile(filepath.Join(dir, "outbox.sql"), servers.SharedPostgres(t).Dump(t, url), 0o600))
		tasks := must(protojson.MarshalOptions{Multiline: true}.Marshal(relayAll(t, by, by, url, conn).tasks))(t)
		check(t, os.WriteFile(filepath.Join(dir, "tasks.json"), tasks, 0o600))
		pack(t, "outbox", version, by, dir)
	})
}

func TestOutbox_OfEarlierVersion_RelaysTheSameTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, path := range fixtures(t, "outbox-*") {
		wantRelayed(t, today(t), path)
	}
}

func TestOutbox_RelayOfTheLastRelease_GivesTodaysBalancerTheSameTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	wantRelayed(t, released(t), fixtures(t, "outbox-*-"+lastRelease(t))[0])
}

// wantRelayed upgrades the outbox of a fixture, has a relay pass it to today's balancer, and compares the tasks.
func wantRelayed(t *testing.T, relay programs, fixture string) {
	t.Helper()
	files := must(zip.OpenReader(fixture))(t)
	defer files.Close()
	url, want := servers.SharedPostgres(t).Restore(t, must(fs.ReadFile(files, "outbox.sql"))(t)), newContents()
	check(t, protojson.Unmarshal(must(fs.ReadFile(files, "tasks.json"))(t), want.tasks))
	got := relayAll(t, relay, today(t), url, installOutbox(t, today(t), url))
	compare(t, got.tasks.Tasks, want.tasks.Tasks, (*pb.Task).GetTaskId, want.fields())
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

// relayAll has the relay of one version pass an outbox to the balancer of another. It returns the tasks, without the
// times that depend on when they were relayed.
func relayAll(t *testing.T, relay, to programs, url string, conn *pgx.Conn) contents {
	t.Helper()
	b := to.startBalancer(t, anyPort, "--http", "", "--store", "memory:", "--max-ttl", lifetime.String())
	relay.start(t, "outbox", "--from", url, "--balancer", b.address)
	const onlyRefused = `SELECT count(*) = 1 AND count(refusal) = 1 AND NOT EXISTS (SELECT FROM reparto_outbox.signal)
		FROM reparto_outbox.task`
	testkit.Eventually(t, "only the refused row is left", func() (done bool) {
		check(t, conn.QueryRow(t.Context(), onlyRefused).Scan(&done))
		return done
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
