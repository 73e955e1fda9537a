package doctor

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// healthy is an inspection without faults.
func healthy() *postgres.Inspection {
	return &postgres.Inspection{
		Version: "15.14", Database: "d", User: "u", Connections: 10, MaxConnections: 100, SeesAll: true, HasTables: 1, NeedsTables: 1,
		Settings: map[string]string{"fsync": "on", "full_page_writes": "on", "synchronous_commit": "on", "autovacuum": "on"},
		Journals: []task.JournalInfo{{Holder: "x", HolderName: "a", Address: "a:9090", Connected: true, Tasks: 5}},
	}
}

func TestExamineDatabase_EachFault_IsReportedWithARemedy(t *testing.T) {
	for _, c := range []struct {
		check  func(*postgres.Inspection) Finding
		damage func(*postgres.Inspection)
		status Status
		want   string
	}{
		{sessions, func(i *postgres.Inspection) { i.Sessions = errors.New("a pooler: connect directly") }, Fail, "connect directly"},
		{primary, func(i *postgres.Inspection) { i.ReadOnly = true }, Fail, "address of the primary"},
		{durability, func(i *postgres.Inspection) { i.Settings["fsync"] = "off" }, Warn, "damage the whole database"},
		{durability, func(i *postgres.Inspection) { i.Settings["full_page_writes"] = "off" }, Warn, "damage the whole database"},
		{durability, func(i *postgres.Inspection) { i.Settings["synchronous_commit"] = "off" }, Warn, "loses tasks"},
		{room, func(i *postgres.Inspection) { i.Connections = 95 }, Warn, "max_connections"},
		{vacuum, func(i *postgres.Inspection) { i.Settings["autovacuum"] = "off" }, Fail, "autovacuum"},
		{vacuum, func(i *postgres.Inspection) { i.Oldest, i.OldestAge = "session 7", 2*time.Minute }, Warn, "open for 2m, so the tables grow: session 7"},
		{vacuum, func(i *postgres.Inspection) { i.SeesAll = false }, Skip, "pg_read_all_stats"},
		{tables, func(i *postgres.Inspection) { i.Tables = errors.New("too new: use a newer balancer") }, Fail, "use a newer balancer"},
		{tables, func(i *postgres.Inspection) { i.HasTables = 0 }, Fail, "GRANT CREATE"},
		{tables, func(i *postgres.Inspection) { i.Unindexed = true }, Warn, "store migrate"},
		{balancers, func(i *postgres.Inspection) { i.Journals[0].Connected = false }, Warn, "5 tasks"},
	} {
		i := healthy()
		if f := c.check(i); f.Status != OK || f.Do != "" {
			t.Errorf("without a fault: %+v", f)
		}
		c.damage(i)
		if f := c.check(i); f.Status != c.status || !strings.Contains(f.Said+f.Do, c.want) || f.Do == "" && (f.Status == Warn || f.Status == Fail) {
			t.Errorf("got %+v, want %s and %q", f, c.status, c.want)
		}
	}
}

// TestExamineDatabase_RealServer_FindsItsState: the test's server has fsync off, a balancer
// is connected, and a forgotten transaction is open.
func TestExamineDatabase_RealServer_FindsItsState(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	statuses := func(url string) (*Report, map[string]Finding) {
		found := map[string]Finding{}
		report := ExamineDatabase(t.Context(), url, "", func(f Finding) { found[f.Check] = f })
		return report, found
	}
	if report, found := statuses(url); !report.Reached || found["tables"].Status != OK || !strings.Contains(found["tables"].Said, "none yet") {
		t.Errorf("before the first balancer: %+v", found)
	}
	s, err := postgres.Open(t.Context(), url, postgres.Options{Node: "a", Address: "a:9090", Migrate: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(10 * time.Second)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.WithoutCancel(t.Context()))
	if _, err := conn.Exec(t.Context(), "SET application_name = forgotten; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1", pgx.QueryExecModeSimpleProtocol); err != nil {
		t.Fatal(err)
	}
	report, found := statuses(url)
	if len(found) != 8 || report.Failed() || found["durability"].Status != Warn || !strings.Contains(found["durability"].Said, "fsync is off") {
		t.Errorf("got %+v", found)
	}
	if f := found["balancers"]; f.Said != "connected: a (a:9090)" {
		t.Errorf("got %+v", f)
	}
	if _, found := statuses(url + "&neon.timeline_id=1"); found["durability"].Status != OK { // the setting by which Neon is known
		t.Errorf("at Neon: %+v", found["durability"])
	}
	i, err := postgres.Inspect(t.Context(), url, "")
	if err != nil || i.OldestAge <= 0 || !strings.Contains(i.Oldest, "forgotten") {
		t.Errorf("%v, %+v; want the forgotten transaction", err, i)
	}
	if report, found := statuses(url + "&dbname=missing"); report.Reached || !strings.Contains(found["database"].Said, "createdb missing") {
		t.Errorf("a missing database: %+v", found)
	}
}
