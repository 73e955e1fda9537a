//go:build unix

package outbox

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgconn"
	"google.golang.org/protobuf/encoding/protojson"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/test/testkit/servers"
	"reparto/internal/wire/taskid"
)

func TestEnqueue_InvalidInput_FailsTheStatement(t *testing.T) {
	s := newShop(t)
	calls := map[string]string{
		`'a b', ''`: "function", `'_f', ''`: "function", `NULL, ''`: "function", `repeat('f', 129), ''`: "function", `E'f\n', ''`: "function",
		`'f', NULL`: "payload", `'f', repeat('x', (3 << 20) + 1)`: "3 MiB", `'f', '', '[]'`: "an object", `'f', 'x', '{"after":{"ids":"a","pipe":true}}'`: "not both",
	}
	for options, want := range map[string]string{
		`"task_id":"a b"`: "task_id", `"taskId":[7]`: "task_id", `"task_id":"a@finish-1"`: "replace the @", `"task_id":"a@2027-01-31T18:00:00Z"`: "replace the @",
		`"priority":6`: "1 (urgent)", `"max_attempts":101`: "1 to 100", `"delay":"1M"`: `"90s"`, `"delay":60`: `"90s"`, `"retention":"-1s"`: "retention",
		`"run_at":"tomorrow"`: "a date", `"run_at":"2027-02-30T00:00:00Z"`: "out of range", `"run_at":"2027-01-31T18:00:00Z","delay":"1s"`: "not both",
		`"expire_time":"2027-01-31T18:00:00Z","timeToLive":"1s"`: "not both", `"key":"a\tb"`: "control", `"metadata":{"a":{}}`: "strings", `"metadata":[]`: "strings",
		`"fresh_id":true`: "left out", `"payload":"eA=="`: "left out", `"backoff":{"initial":"2d"}`: "backoff", `"backoff":{"jitter":2}`: "backoff",
		`"on_finish":{}`: "notify", `"after":{}`: "task_ids", `"after":{"task_ids":[]}`: "1 to 10,000", `"after":{"task_ids":["a","a"]}`: "distinct",
		`"dealy":"1s"`: "delay, expire_time", `"backoff":{"inital":"1s"}`: "backoff.inital", `"after":{"ids":"a","allways":true}`: "after.allways",
		`"on_finish":{"function":"f","meta":{}}`: "on_finish.meta", `"on_finish":{"function":"f","metadata":{"finished-a":1}}`: "finished-",
		`"task_id":"a","taskId":"b"`: "only once", `"id":"a","after":"a"`: "itself", `"after":{"ids":["a","b"],"pipe":true}`: "one ID", `"after":[null]`: "distinct",
		`"delay":"soon"`: "interval", `"delay":"infinity"`: "interval", `"retention":"1ms"`: "at least 1s", `"key":"\u0085"`: "control", `"key":{}`: "a text",
	} {
		calls[`'f', '', '{`+options+`}'`] = want
	}
	for args, want := range calls {
		_, err := s.db.Exec(t.Context(), "SELECT reparto_outbox.enqueue("+args+")")
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || !strings.HasPrefix(e.Code, "22") || !strings.Contains(e.Message, want) {
			t.Errorf("%s: %v; want %q", args, err, want)
		}
	}
	s.leaves("")
}

func TestEnqueue_OrdinaryValues_AreStoredAsEveryRelayReadsThem(t *testing.T) {
	s := newShop(t)
	for _, style := range []string{"postgres", "postgres_verbose", "sql_standard", "iso_8601"} {
		s.exec("SET TimeZone = 'Europe/Madrid'; SET DateStyle = German; SET IntervalStyle = " + style)
		for given, want := range map[string]string{
			`'key', 42, 'ID', 77, 'priority', 2.0, 'delay', NULL`:              `{"key":"42","task_id":"77","priority":2}`,
			`'delay', interval '5 min', 'ttl', interval '1 day 2 hours 0.5 s'`: `{"delay":"300s","time_to_live":"93600.5s"}`,
			`'manual', true`: `{"manual":true}`,
			`'delay', interval '-1 hour', 'retention', interval '0'`:                     `{"delay":"0s","retention":"0s"}`,
			`'retention', '7d', 'failed-retention', '2w1d', 'attemptTimeout', '1h30m'`:   `{"retention":"604800s","failed_retention":"1296000s","attempt_timeout":"5400s"}`,
			`'backoff', '{"initial":"250ms","maximum":"1.5h","multiplier":"2"}'::json`:   `{"backoff":{"initial":"0.25s","maximum":"5400s","multiplier":2}}`,
			`'run_at', date '2027-02-01', 'expire_at', timestamptz '2027-02-03 04:05Z'`:  `{"run_at":"2027-01-31T23:00:00Z","expire_time":"2027-02-03T04:05:00Z"}`,
			`'run_at', '2027-02-01T00:00:00.123456789Z', 'ttl', '1.000000001s'`:          `{"run_at":"2027-02-01T00:00:00.123456789Z","time_to_live":"1.000000001s"}`,
			`'metadata', '{"order":12345678901234567890,"paid":true,"note":null}'::json`: `{"metadata":{"order":"12345678901234567890","paid":"true"}}`,
			`'after', ARRAY[2, 1], 'on_finish', 'notify', 'metadata', '{}'::json`:        `{"after":{"task_ids":["2","1"]},"on_finish":{"function":"notify"},"metadata":{}}`,
		} {
			s.exec("SELECT reparto_outbox.enqueue('f', '', jsonb_build_object(" + given + "))")
			got := s.text("DELETE FROM reparto_outbox.task RETURNING options::text")
			if err := protojson.Unmarshal([]byte(got), &pb.EnqueueTask{}); err != nil || got != s.text("SELECT '"+want+"'::jsonb::text") {
				t.Errorf("%s, in the style %s: %s, %v; want %s", given, style, got, err, want)
			}
		}
	}
}

func TestEnqueue_NoID_ReturnsAUUIDv7OfNow(t *testing.T) {
	s := newShop(t)
	before := time.Now().Truncate(time.Second)
	id := must(uuid.Parse(s.text(`SELECT reparto_outbox.enqueue('f', '', '{"task_id":null}')`)))(t)
	if made, ok := taskid.Time(id.String()); !ok || id[8]>>6 != 0b10 || made.Before(before) || made.After(time.Now().Add(time.Second)) {
		t.Errorf("%v has the time %v, %t", id, made, ok)
	}
	s.leaves(id.String())
}

func TestEnqueue_Role_NeedsOnlyUsageAndExecute(t *testing.T) {
	s, role := newShop(t), fmt.Sprint("app", time.Now().UnixNano())
	s.exec("CREATE ROLE " + role + "; GRANT USAGE ON SCHEMA reparto_outbox TO " + role)
	allowed := func(sql string) bool {
		_, err := s.db.Exec(t.Context(), "SET LOCAL ROLE "+role+"; "+sql)
		return err == nil
	}
	const call = `SELECT reparto_outbox.enqueue('f', '', '{"task_id":"a"}')`
	if allowed(call) {
		t.Error("every role may enqueue")
	}
	s.exec("GRANT EXECUTE ON FUNCTION reparto_outbox.enqueue, reparto_outbox.enqueue_bytes TO " + role)
	if !allowed(call) || allowed("SELECT FROM reparto_outbox.task") {
		t.Error("the role can't enqueue, or can read the table")
	}
	s.leaves("a")
}

func TestInstall_AgainOrAsAMigration_KeepsTheRows(t *testing.T) {
	s := newShop(t)
	s.enqueue("f", `{"task_id":"a"}`)
	command(t, cli.OK, "already", "install", "--from", s.url)
	s.exec(command(t, cli.OK, "CREATE TABLE", "sql"))
	s.leaves("a")
	s.exec("CREATE OR REPLACE FUNCTION reparto_outbox.version() RETURNS integer LANGUAGE sql AS 'SELECT 2'")
	command(t, cli.Failed, "use a newer one", "install", s.url)
}

func TestCommands_WrongUse_SayWhatToDo(t *testing.T) {
	empty := servers.SharedPostgres(t).Database(t)
	command(t, cli.Failed, "outbox install", "status", empty)
	command(t, cli.Usage, "--from", "status")
	command(t, cli.Usage, "--all", "discard", "--from", empty)
	command(t, cli.Usage, "no dry run", "discard", "--from", empty, "--", "a", "--dry-run")
	command(t, cli.Usage, "--poll", "--from", empty, "--poll", "0")
	if out := command(t, cli.OK, "from", "--from", "postgres://u:secret@127.0.0.1/shop", "--print-config"); strings.Contains(out, "secret") {
		t.Error(out)
	}
}
