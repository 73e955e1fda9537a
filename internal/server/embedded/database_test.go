//go:build unix

package embedded_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto"
	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker/typed"
)

// wantRelayed commits a job to the outbox, and waits for its result.
func wantRelayed(t *testing.T, db database, b *reparto.Balancer) {
	t.Helper()
	var id string
	check(t, pgx.BeginFunc(t.Context(), db, func(tx pgx.Tx) (err error) {
		id, err = double.EnqueueTx(t.Context(), b.Client(), tx, 21, typed.Options{})
		return err
	}))
	testkit.Eventually(t, "the job of a transaction has run", func() bool {
		got, _ := double.Wait(patient(t), b.Client(), id)
		return got == 42
	})
}

func TestReplicas_FourConnectionsEach_WorkAlsoAfterARestart(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := servers.NewPostgres(t)
	db := connect(t, p.URL("postgres"))
	db.execute("CREATE ROLE shop LOGIN CONNECTION LIMIT 16; GRANT CREATE ON DATABASE postgres TO shop")
	o := reparto.Options{Store: strings.Replace(p.URL("postgres"), "reparto@", "shop@", 1)}
	var replicas []*reparto.Balancer
	for range 4 {
		replicas = append(replicas, start(t, o))
	}
	work(t, replicas[0], doubling)
	wantAllToWork := func() {
		for _, b := range replicas {
			wantRelayed(t, db, b)
			testkit.Eventually(t, "a replica is ready", func() bool { return b.Ready() == nil })
			wantDoubled(t, b.Client())
		}
	}
	wantAllToWork()
	wantPage(t, replicas[0].Metrics(), "/", "reparto_outbox_rows")
	p.Stop(t)
	p.Start(t)
	db.Reset()
	wantAllToWork()
}

func TestStart_PoolConfig_UsesItsDialerAndRotatedPassword(t *testing.T) {
	testkit.Long(t)
	p := servers.NewPostgres(t)
	p.Stop(t)
	const rules = "host all shop all md5\nhost all all all trust\nlocal all all trust\n"
	check(t, os.WriteFile(filepath.Join(p.Dir, "data", "pg_hba.conf"), []byte(rules), 0o600))
	p.Start(t)
	db := connect(t, p.URL("postgres"))
	db.execute("CREATE ROLE jobs; GRANT CREATE ON DATABASE postgres TO jobs")
	db.execute("CREATE ROLE shop LOGIN NOINHERIT PASSWORD 'one' IN ROLE jobs")

	config, err := pgxpool.ParseConfig("host=/none user=shop dbname=postgres role=jobs")
	check(t, err)
	config.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+p.Port)
	}
	wantRefusal(t, reparto.Options{Postgres: config}, "password")
	var password atomic.Pointer[string]
	password.Store(new("one"))
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		c.Password = *password.Load()
		return nil
	}
	web := start(t, reparto.Options{Postgres: config})
	work(t, start(t, reparto.Options{Postgres: config}), doubling)
	wantDoubled(t, web.Client())

	password.Store(new("two"))
	db.execute("ALTER ROLE shop PASSWORD 'two'")
	db.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'")
	wantRelayed(t, db, web)
	testkit.Eventually(t, "each replica has four sessions again", func() bool {
		return db.count("pg_stat_activity WHERE usename = 'shop'") == 8
	})
}

func TestStart_FormsThatPgxAccepts_Work(t *testing.T) {
	p := servers.SharedPostgres(t)
	url := p.Database(t)
	db := connect(t, url)
	for _, store := range []string{
		fmt.Sprintf("host=127.0.0.1 port=%s user=reparto password='a secret' dbname=%s",
			p.Port, db.Config().ConnConfig.Database),
		url + "&statement_cache_capacity=0&description_cache_capacity=0&default_query_exec_mode=simple_protocol",
		url + "&statement_cache_capacity=1&pool_max_conns=1&pool_min_conns=1",
	} {
		b, log := startWithLog(t, reparto.Options{Store: store})
		work(t, b, doubling)
		wantRelayed(t, db, b)
		check(t, b.Close())
		if strings.Contains(log.String(), "secret") {
			t.Errorf("the log has the password:\n%s", log)
		}
	}
}

func TestStart_OwnSearchPath_Warns(t *testing.T) {
	url := strings.Replace(servers.SharedPostgres(t).Database(t), "postgres:", "postgresql+asyncpg:", 1)
	for query, want := range map[string]bool{
		"": false, "&search_path=public": false, "&search_path=one,public": true, "&options=-csearch_path%3Dtwo": true,
		"&schema=public&connection_limit=1": false, "&schema=three": true,
	} {
		b, log := startWithLog(t, reparto.Options{Store: url + query})
		check(t, b.Close())
		if strings.Contains(log.String(), "its own database") != want {
			t.Errorf("%q: want a warning: %t", query, want)
		}
	}
}

func TestStart_SurprisingDirectory_WarnsWithItsPath(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for store, path := range map[string]string{"file:~/jobs": dir + "/~/jobs", "file:/" + dir + "/a": dir + "/a"} {
		b, log := startWithLog(t, reparto.Options{Store: store})
		warning := regexp.MustCompile(`keep its jobs" directory="?` + regexp.QuoteMeta(path))
		if !warning.MatchString(log.String()) {
			t.Errorf("%s: no warning names %s", store, path)
		}
		id, err := double.Enqueue(t.Context(), b.Client(), 21, typed.Options{})
		check(t, err)
		check(t, b.Close())

		moved := filepath.Join(t.TempDir(), "jobs")
		check(t, os.Rename(path, moved))
		b, log = startWithLog(t, reparto.Options{Store: "file://" + moved})
		if _, err := b.Client().Get(t.Context(), id); err != nil || strings.Contains(log.String(), "Options.Store") {
			t.Errorf("after the remedy: got %v, or a warning", err)
		}
	}
}

// A job from the outbox table may be enqueued twice within milliseconds, at different replicas. The second enqueue must
// find the stored task and succeed, even if its replica is at a limit and refuses new tasks. The job's ID is a UUIDv7,
// whose timestamp shows that it was just generated. The replica must not conclude from that timestamp that the job is
// new, and must still look the ID up in the store.
func TestEnqueue_NewIDIsRepeatedAtAFullReplica_FindsItsTask(t *testing.T) {
	o := reparto.Options{Store: servers.SharedPostgres(t).Database(t)}
	first, full := start(t, o).Client(), start(t, o).Client()
	oneAtATime := admin.FunctionLimits{MaxRunning: 1, OnLimit: admin.Refuse}
	check(t, admin.New(full).SetFunctionLimits(t.Context(), "f", oneAtATime))
	_, err := full.Enqueue(t.Context(), client.DurableTask{Function: "f"})
	check(t, err)
	job := client.DurableTask{ID: uuid.NewV7().String(), Function: "f"}
	_, err = first.Enqueue(t.Context(), job)
	check(t, err)
	if _, err := full.Enqueue(t.Context(), job); err != nil {
		t.Errorf("got %v; want the stored task", err)
	}
}
