//go:build unix

package outbox

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/internal/cli"
	"reparto/internal/test/testkit/servers"
)

// rowsAndSettings matches the parts of a dump that are not its schema.
var rowsAndSettings = regexp.MustCompile(`(?m)^(COPY (?s:.*?)^\\\.|SET \w+ = .*;|SELECT pg_catalog\.set.*;)$`)

// earlierSchema returns SQL that creates an empty outbox of this version, from its fixture.
func earlierSchema(t *testing.T, version int) string {
	t.Helper()
	paths := must(filepath.Glob(fmt.Sprintf("../../test/compat/testdata/outbox-%d-*.zip", version)))(t)
	if len(paths) == 0 {
		t.Fatalf("version %d has no fixture", version)
	}
	files := must(zip.OpenReader(paths[0]))(t)
	defer files.Close()
	schema := rowsAndSettings.ReplaceAll(must(fs.ReadFile(files, "outbox.sql"))(t), nil)
	return "SET check_function_bodies = false;" + string(schema) + "RESET check_function_bodies;"
}

func TestSQL_Characters_AreNoPlaceholdersOrEscapes(t *testing.T) {
	if found := regexp.MustCompile(`.*([?%\\]|[^:\w]:\w|\$[\d{$]|[^[:ascii:]]).*`).FindString(command(t, cli.OK, "DO", "sql")); found != "" {
		t.Error(found)
	}
}

func TestInstall_FirstVersion_IsUpgradedWithRowsAndGrants(t *testing.T) {
	s, owner := emptyShop(t), fmt.Sprint("owner", time.Now().UnixNano())
	app := owner + "app"
	s.exec(fmt.Sprintf("CREATE ROLE %s; CREATE ROLE %s LOGIN; GRANT CREATE ON DATABASE %s TO %[1]s", owner, app, s.db.Config().Database))
	s.exec("ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC; SET ROLE " + owner + ";" + earlierSchema(t, 1))
	s.exec("GRANT USAGE ON SCHEMA reparto_outbox TO PUBLIC; GRANT EXECUTE ON FUNCTION reparto_outbox.enqueue TO PUBLIC; SET ROLE " + app)
	s.exec("BEGIN") // the upgrade does not wait for it
	s.enqueue("f", `{"task_id":"old"}`)
	command(t, cli.OK, "may not upgrade", "install", strings.Replace(s.url, "reparto@", app+"@", 1))
	command(t, cli.OK, "from version 1 to 8", "install", s.url)
	s.exec("COMMIT")
	s.enqueue("f", `{"task_id":7,"delay":"1d"}`)
	s.exec("RESET ROLE")
	s.leaves("old 7")

	s.exec("CREATE OR REPLACE FUNCTION reparto_outbox.schema_version() RETURNS integer LANGUAGE sql AS 'SELECT 99'")
	s.exec(command(t, cli.OK, "DO", "sql"))
	if got := s.text("SELECT reparto_outbox.schema_version()::text"); got != "99" {
		t.Errorf("the migration has replaced a later version with %s", got)
	}
}

func TestRelay_UnusualDatabase_MovesAndRefusesRows(t *testing.T) {
	t.Parallel()
	first := emptyShop(t)
	for _, encoding := range []string{"WIN1252", "SQL_ASCII"} {
		t.Run(encoding, func(t *testing.T) {
			name := first.db.Config().Database + strings.ToLower(encoding)
			first.exec("CREATE DATABASE " + name + " TEMPLATE template0 ENCODING " + encoding)
			t.Cleanup(func() { first.exec("DROP DATABASE " + name + " WITH (FORCE)") })
			s := (&shop{t: t, url: servers.SharedPostgres(t).URL(name)}).inProcess()
			s.db = s.connect()
			s.exec(earlierSchema(t, 1) + `SELECT reparto_outbox.enqueue('f', '', E'{"task_id":"unreadable","metadata":{"a":"\x81"}}'); SET client_encoding = UTF8`)
			for setting := range strings.FieldsSeq(`DateStyle=German IntervalStyle=iso_8601 TimeZone='Asia/Kathmandu' bytea_output=escape extra_float_digits=-15
				standard_conforming_strings=off array_nulls=off search_path='' default_transaction_isolation=serializable lock_timeout=1`) {
				s.exec("ALTER DATABASE " + name + " SET " + setting + "; SET " + setting)
			}
			command(t, cli.OK, "upgraded", "install", s.url)
			s.exec(`SELECT reparto_outbox.enqueue('f', 'año', '{"task_id":"a","key":"10 €","delay":"2h"}')`)
			s.enqueue("g", `{"task_id":"a"}`)
			command(t, cli.OK, "waiting: 3", "status", s.url)
			s.relay()
			s.leaves("unreadable=invalid options a=TASK_ID_CONFLICT")
			if got := s.task("a"); got.Key != "10 €" || string(got.Payload) != "año" || time.Until(got.RunAt).Round(10*time.Minute) != 2*time.Hour {
				t.Errorf("%+v", got)
			}
			command(t, cli.OK, "TASK_ID_CONFLICT", "status", s.url)
			command(t, cli.OK, "discarded: 2", "discard", "--all", "--from", s.url)
		})
	}
}
