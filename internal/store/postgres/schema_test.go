package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestOpen_UnusableDatabase_SaysWhatToDo(t *testing.T) {
	server := servers.SharedPostgres(t)
	migrated := database(t)
	foreign := server.Database(t)
	execute(t, foreign, "CREATE SCHEMA reparto", "CREATE TABLE reparto.orders (id int)")
	newer := database(t)
	execute(t, newer, fmt.Sprint("UPDATE reparto.meta SET version = 99, reads_from = ", record.Generation+1))
	limited := server.Database(t)
	execute(t, limited, "DROP ROLE IF EXISTS guest", "CREATE ROLE guest LOGIN")
	const needs = `the tables have version %d (0: none), and this balancer needs %d: run "reparto store migrate"`
	for _, c := range []struct {
		name, url string
		o         Options
		want      string
	}{
		{"missing", server.URL("nowhere"), Options{Migrate: true}, "create it: createdb nowhere"},
		{"without tables", server.Database(t), Options{}, fmt.Sprintf(needs, 0, len(steps))},
		{"of the last release", ofVersion(t, 10), Options{}, fmt.Sprintf(needs, 10, len(steps))},
		{"of another program", foreign, Options{Migrate: true}, `has a schema "reparto" that no balancer created: use another database`},
		{"of a newer balancer", newer, Options{Migrate: true}, tooNew(99).Error()},
		{"of another cluster", migrated, Options{Cluster: "test"}, `belongs to the cluster "reparto", and this balancer to "test"`},
		{"without the right to create tables", strings.Replace(limited, "reparto@", "guest@", 1), Options{Migrate: true}, "GRANT CREATE ON DATABASE test"},
		{"on a server that is down", "postgres://u:secret@" + testkit.FreePort(t) + "/d", Options{}, "check that PostgreSQL runs and listens there"},
		{"invalid URL", "postgres://u:secret@h:x/", Options{}, "store postgres:"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := Open(t.Context(), c.url, c.o)
			if err == nil {
				closeStore(t, s)
				t.Fatal("the store was opened")
			}
			if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("got %q, want %q", err, c.want)
			}
		})
	}
}

func TestOpen_URLWithoutHost_UsesTheVariablesOfPsql(t *testing.T) {
	server := servers.SharedPostgres(t)
	u, err := pgx.ParseConfig(database(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PGHOST", server.Dir) // a directory means a Unix socket
	t.Setenv("PGPORT", server.Port)
	t.Setenv("PGUSER", "reparto")
	s := open(t, "postgres:///"+u.Database, "a")
	storetest.Write(t, s, storetest.New(storetest.Full("t", task.Queued)))
	storetest.Want(t, s, "t", storetest.Full("t", task.Queued))
}

// TestMigrate_OlderTables_KeepTheirTasks: a later version adds a step. Balancers of this
// version can use its tables while readsFrom allows it.
func TestMigrate_OlderTables_KeepTheirTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	done, err := Migrate(t.Context(), url, MigrateOptions{})
	if err != nil || done.From != 0 || done.To != len(steps) {
		t.Fatalf("%+v, error %v", done, err)
	}
	s := open(t, url, "a")
	storetest.Write(t, s, storetest.New(storetest.Full("t", task.Queued)))
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	later := append(slices.Clone(steps), step{"ALTER TABLE reparto.task ADD note text", 1, ""})
	for range 2 { // the second time has nothing to do
		if _, to, err := takeSteps(t.Context(), conn, DefaultCluster, later, ""); err != nil || to != len(later) {
			t.Fatalf("migrated to %d, error %v", to, err)
		}
	}
	storetest.Write(t, s, storetest.Later(storetest.Full("t", task.Failed), task.Queued), storetest.New(storetest.Full("new", task.Queued)))
	closeStore(t, s)
	s = open(t, url, "a")
	storetest.Want(t, s, "t", storetest.Full("t", task.Failed))
	storetest.Want(t, s, "new", storetest.Full("new", task.Queued))

	failing := append(slices.Clone(later), step{"CREATE TABLE reparto.half (); SELECT 1/0", 1, ""})
	if _, _, err := takeSteps(t.Context(), conn, DefaultCluster, failing, ""); err == nil {
		t.Error("a failing step was ignored")
	}
	if has, _, _, err := version(t.Context(), conn, DefaultCluster); err != nil || has != len(later) {
		t.Errorf("after a failing step the tables have version %d, want %d; error %v", has, len(later), err)
	}
}

func TestOpen_ManyAtOnce_CreateTheTablesOnce(t *testing.T) {
	url := servers.SharedPostgres(t).Database(t)
	var balancers sync.WaitGroup
	for i := range 5 {
		balancers.Go(func() {
			s, err := Open(t.Context(), url, Options{Node: fmt.Sprint(i), Migrate: true})
			if err != nil {
				t.Error(err)
				return
			}
			closeStore(t, s)
		})
	}
	balancers.Wait()
}

// TestOpen_PgBouncer accepts a pooler that keeps a connection for each session only.
func TestOpen_PgBouncer_NeedsSessionMode(t *testing.T) {
	t.Parallel()
	server := servers.SharedPostgres(t)
	for _, mode := range []string{"session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			direct := database(t)
			address := server.Pooler(t, mode)
			pooled := strings.Replace(direct, "127.0.0.1:"+server.Port, address, 1)
			if i, err := Inspect(t.Context(), pooled, ""); err != nil || (i.Sessions == nil) != (mode == "session") {
				t.Errorf("Inspect: %+v, %v", i, err)
			}
			s, err := Open(t.Context(), pooled, Options{Migrate: true})
			if err == nil {
				closeStore(t, s)
			}
			if mode == "session" && err != nil || mode != "session" && (err == nil || !strings.Contains(err.Error(), "set pool_mode=session")) {
				t.Errorf("got %v", err)
			}
			if mode == "transaction" {
				const traces = "SELECT string_agg(name, ' ') FROM (SELECT name FROM pg_settings WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding', 'DateStyle', 'TimeZone') UNION ALL SELECT statement FROM pg_prepared_statements) t"
				if left := ask(t, session(t, pooled+"&default_query_exec_mode=simple_protocol"), traces); left != "" {
					t.Errorf("the session of another program has: %s", left)
				}
			}
		})
	}
}

func TestOpen_PoolOfPgBouncerIsFull_NamesIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	server := servers.SharedPostgres(t)
	pooled := strings.Replace(database(t), "127.0.0.1:"+server.Port, server.Pooler(t, "session"), 1)
	const defaultPoolSize = 20
	for range defaultPoolSize {
		run(t, session(t, pooled), "SELECT")
	}
	if _, err := Open(t.Context(), pooled+"&connect_timeout=3", Options{}); !errors.Is(err, pgdial.ErrNoAnswer) {
		t.Errorf("got %v", err)
	}
}

func TestCreate_EmptyDatabaseWithABlobTag_DropsTheTag(t *testing.T) {
	t.Parallel()
	imported := ofVersion(t, 10)
	execute(t, imported, "TRUNCATE reparto.outcome", "INSERT INTO reparto.setting VALUES (22, 'key', 'tag')")
	filling, err := Create(t.Context(), imported, Options{})
	check(t, err)
	check(t, filling.Complete())
	if n := ask(t, session(t, imported), "SELECT count(*) FROM reparto.setting WHERE kind = 22"); n != "0" {
		t.Error("an import keeps the tag of the empty database")
	}
}
