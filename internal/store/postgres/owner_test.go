package postgres

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// team is a database with users that are no superusers: app, admin, which has its rights, and guest.
type team struct {
	t         *testing.T
	url, name string
}

func newTeam(t *testing.T, statements ...string) *team {
	t.Helper()
	url := servers.SharedPostgres(t).Database(t)
	config, err := pgx.ParseConfig(url)
	check(t, err)
	m := &team{t, url, config.Database}
	m.exec("CREATE USER app_DB; CREATE USER admin_DB IN ROLE app_DB; CREATE USER guest_DB")
	m.exec(statements...)
	return m
}

// exec runs statements as the superuser. DB stands for the name of the database, since a server shares its users.
func (m *team) exec(statements ...string) {
	for _, sql := range statements {
		execute(m.t, m.url, strings.ReplaceAll(sql, "DB", m.name))
	}
}

func (m *team) user(role string) string { return role + "_" + m.name }

func (m *team) as(role string) string { return strings.Replace(m.url, "reparto@", m.user(role)+"@", 1) }

// takeSteps carries out the steps from one version to another as releases up to 0.4.0 did.
func (m *team) takeSteps(role string, from, to int) {
	conn := session(m.t, m.as(role))
	if from == 0 {
		run(m.t, conn, meta+"INSERT INTO reparto.meta VALUES (true, 0, 1, 'reparto')")
	}
	for _, step := range steps[from:to] {
		run(m.t, conn, step.sql+"; UPDATE reparto.meta SET version = version + 1")
	}
}

// wantUsable checks that app owns everything, and that its balancer works.
func (m *team) wantUsable() {
	m.t.Helper()
	s, err := Open(m.t.Context(), m.as("app"), Options{Node: "a"})
	check(m.t, err)
	defer closeStore(m.t, s)
	storetest.Write(m.t, s, storetest.Dependent("x", task.Scheduled, "a"), storetest.Cold("c", storetest.QueueShelf, 1))
	storetest.WantEdges(m.t, s, []string{"a"}, "a x")
	check(m.t, s.partition(m.t.Context(), 2))
	strays, err := selectStrings(m.t.Context(), session(m.t, m.url), selectStrays, m.user("app"))
	if err != nil || len(strays) > 0 {
		m.t.Errorf("still to do: %q; error %v", strays, err)
	}
}

const appOwnsDatabase = "ALTER DATABASE DB OWNER TO app_DB"

func TestMigrate_ByAnAdministrator_TablesBelongToTheBalancers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, prepare := range map[string]func(*team){
		"no tables":    func(*team) {},
		"older tables": func(m *team) { m.takeSteps("app", 0, 3) },
		"tables of two users": func(m *team) {
			m.takeSteps("app", 0, 3)
			m.takeSteps("admin", 3, 6)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newTeam(t, appOwnsDatabase)
			prepare(m)
			done, err := Migrate(t.Context(), m.as("admin"), MigrateOptions{})
			if err != nil || done.Owner != m.user("app") {
				t.Fatalf("%+v, error %v", done, err)
			}
			m.wantUsable()
		})
	}
}

func TestMigrate_OwnerIsNamed_GetsTheTables(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	m := newTeam(t)
	for _, owner := range []string{m.user("guest"), m.user("app")} {
		_, err := Migrate(t.Context(), m.url, MigrateOptions{Owner: owner})
		check(t, err)
	}
	m.wantUsable()
}

func TestMigrate_UserCannotActAsTheOwner_IsRefused(t *testing.T) {
	t.Parallel()
	m := newTeam(t, appOwnsDatabase)
	m.takeSteps("app", 0, 3)
	m.exec("GRANT ALL ON SCHEMA reparto TO guest_DB; GRANT ALL ON ALL TABLES IN SCHEMA reparto TO guest_DB")
	_, err := Migrate(t.Context(), m.as("guest"), MigrateOptions{})
	if err == nil || !strings.Contains(err.Error(), "must belong to the user "+m.user("app")) {
		t.Errorf("got %v", err)
	}
}

func TestCreate_ByAnAdministrator_TablesBelongToTheBalancers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	m := newTeam(t, appOwnsDatabase)
	f, err := Create(t.Context(), m.as("admin"), Options{})
	check(t, err)
	check(t, f.Complete())
	m.wantUsable()
}

func TestOpen_EmptySchema_GetsTheTables(t *testing.T) {
	t.Parallel()
	for name, schema := range map[string]string{
		"of the user":     "CREATE SCHEMA reparto AUTHORIZATION app_DB",
		"of another user": "CREATE SCHEMA reparto; GRANT ALL ON SCHEMA reparto TO app_DB",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newTeam(t, schema, "CREATE EXTENSION pg_stat_statements SCHEMA reparto") // app may create no schema
			if i, err := Inspect(t.Context(), m.as("app"), ""); err != nil || i.Tables != nil || !i.MayCreate {
				t.Errorf("%+v, error %v", i, err)
			}
			closeStore(t, open(t, m.as("app"), "a"))
			m.wantUsable()
		})
	}
}
