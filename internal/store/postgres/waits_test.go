package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// openWithLease is like openSharedPool, with the given lease. The timeouts of waits.go are derived from the lease.
func openWithLease(t *testing.T, url string, lease time.Duration) *Store {
	t.Helper()
	s, err := Open(t.Context(), url, Options{Node: "a", Migrate: true, SharedPool: true, Connections: 2, Lease: lease})
	check(t, err)
	t.Cleanup(func() { closeStore(t, s) })
	return s
}

// fillPool opens both connections of the shared pool, and returns the process IDs of their PostgreSQL backends.
func fillPool(t *testing.T, s *Store) (pids []uint32) {
	t.Helper()
	for range 2 {
		conn, err := s.reads.Acquire(t.Context())
		check(t, err)
		defer conn.Release()
		pids = append(pids, conn.Conn().PgConn().PID())
	}
	slices.Sort(pids)
	return pids
}

// inBackground starts a call. The returned function waits for its result.
func inBackground(t *testing.T, call func() error) (result func() error) {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return func() error { return testkit.Receive(t, "the call returns", done) }
}

func awaitSession(t *testing.T, observer *pgx.Conn, condition string) {
	t.Helper()
	const sessions = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND "
	testkit.Eventually(t, "a session has "+condition, func() bool { return ask(t, observer, sessions+condition) != "0" })
}

func errorOf[V any](_ V, err error) error { return err }

func TestStore_ConnectionsGoSilent_CallsWithoutADeadlineReturnAndThenWork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, call := range map[string]func(*Store, context.Context) error{
		"write":     func(s *Store, ctx context.Context) error { return errorOf(s.Write(ctx, newTasks(1))) },
		"retention": (*Store).deleteOutcomes,
		"mail":      func(s *Store, ctx context.Context) error { return s.Done(ctx, []uint64{1}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			relay, url := relayed(t, servers.SharedPostgres(t), database(t))
			s := openWithLease(t, url, 3*time.Second)
			fillPool(t, s)
			relay.Silence()
			testkit.Eventually(t, "the call succeeds", func() bool {
				return inBackground(t, func() error { return call(s, t.Context()) })() == nil
			})
		})
	}
}

func TestPool_PingGetsNoAnswer_OnlyItsOwnLimitEndsTheConnection(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	relay, url := relayed(t, servers.SharedPostgres(t), database(t))
	s := open(t, url, "a")
	pool, err := s.newPool(t.Context(), 1, time.Second, nil, func(c *pgxpool.Config) {
		c.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return true }
	})
	check(t, err)
	t.Cleanup(pool.Close)
	t.Cleanup(func() { relay.Set(servers.Cut); relay.Set(servers.None) })
	const process = "SELECT pg_backend_pid()::text"
	first := selectText(t, pool, process)

	relay.Set(servers.Hang)
	hasty, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := pool.Ping(hasty); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	relay.Set(servers.None)
	if selectText(t, pool, process) != first {
		t.Error("the caller's deadline has cost the connection")
	}

	relay.Silence()
	check(t, inBackground(t, func() error { return pool.Ping(t.Context()) })())
}

func TestPartition_ConnectionGoesSilent_Returns(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	direct := database(t)
	relay, url := relayed(t, servers.SharedPostgres(t), direct)
	s, other := openWithLease(t, url, 3*time.Second), session(t, direct)
	run(t, other, fmt.Sprintf("SELECT pg_advisory_lock(%d, 0)", lockMaintenance))
	result := inBackground(t, func() error { return s.partition(t.Context(), 1) })
	awaitSession(t, other, "wait_event = 'advisory'")
	relay.Silence()
	run(t, other, "SELECT pg_advisory_unlock_all()")
	if err := result(); !errors.Is(err, pgdial.ErrSilent) {
		t.Errorf("got %v", err)
	}
}

func TestGuard_StatementOutlastsThePatience_FailsOnlyOnASilentConnection(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := servers.SharedPostgres(t)
	for _, way := range []string{"direct", "session", "transaction", "role", "full"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			role := "patient_" + way
			url, unlimited := asLimitedRole(t, role, -1)
			relay, url := relayed(t, p, url)
			switch way {
			case "session", "transaction":
				url = strings.Replace(url, role+"@", "reparto@", 1)
				relay.Redirect(p.Pooler(t, way))
			case "role":
				execute(t, unlimited, "GRANT pg_read_all_settings TO "+role)
				url += "&role=pg_read_all_settings"
			case "full":
				execute(t, unlimited, "ALTER ROLE "+role+" CONNECTION LIMIT 1")
			}
			v, err := pgdial.New(url)
			check(t, err)
			v.Patience = time.Second
			conn, err := v.Connect(t.Context())
			check(t, err)
			run(t, conn, "SELECT pg_sleep(3)")

			execute(t, unlimited, "ALTER ROLE "+role+" CONNECTION LIMIT -1")
			relay.Silence()
			err = inBackground(t, func() error { return errorOf(conn.Exec(t.Context(), "SELECT 1")) })()
			if !errors.Is(err, pgdial.ErrSilent) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestGuard_ServerIsUnreachable_LongStatementFailsToo(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := servers.SharedPostgres(t)
	relay, url := relayed(t, p, p.URL("postgres"))
	v, err := pgdial.New(url)
	check(t, err)
	v.Patience = 10 * time.Millisecond
	conn, err := v.Connect(t.Context())
	check(t, err)
	relay.Silence()
	relay.Redirect(testkit.FreePort(t))
	err = inBackground(t, func() error { return errorOf(conn.Exec(t.Context(), "SELECT 1")) })()
	if !errors.Is(err, pgdial.ErrSilent) {
		t.Errorf("got %v", err)
	}
}

func TestSharedPool_CallerGivesUpOnAFullServer_KeepsItsConnections(t *testing.T) {
	t.Parallel()
	url, unlimited := asLimitedRole(t, "forsaken_pool", 4)
	s, observer := openWithLease(t, url, 10*time.Minute), session(t, unlimited)
	before := fillPool(t, s)
	execute(t, unlimited, "ALTER ROLE forsaken_pool CONNECTION LIMIT 0")
	for name, call := range map[string]func(context.Context) error{
		"get":   func(ctx context.Context) error { return errorOf(s.Get(ctx, "a")) },
		"read":  func(ctx context.Context) error { return errorOf(s.GetMany(ctx, []string{"a"})) },
		"write": func(ctx context.Context) error { return errorOf(s.Write(ctx, newTasks(1))) },
		"transaction": func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, s.reads, func(tx pgx.Tx) error { return errorOf(tx.Exec(ctx, "TABLE reparto.task")) })
		},
	} {
		// Test a cancellation in both phases of a statement. In the first round, the table lock blocks the call while
		// pgx prepares the statement. In the second, pgx has cached the statement, so the lock blocks its execution.
		for range 2 {
			unlock := lockTable(t, unlimited)
			ctx, giveUp := context.WithCancel(t.Context())
			result := inBackground(t, func() error { return call(ctx) })
			awaitSession(t, observer, "wait_event = 'relation'")
			giveUp()
			if err := result(); !interrupted(err) {
				t.Errorf("%s: got %v", name, err)
			}
			if after := fillPool(t, s); !slices.Equal(before, after) {
				t.Errorf("%s: the sessions were %v, and are %v", name, before, after)
			}
			unlock()
			check(t, call(t.Context()))
		}
	}
}

func TestStore_CallerGivesUpBehindAPooler_KeepsItsConnections(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p, direct := servers.SharedPostgres(t), database(t)
	s := openWithLease(t, strings.Replace(direct, "127.0.0.1:"+p.Port, p.Pooler(t, "session"), 1), 10*time.Minute)
	before := fillPool(t, s)
	ctx, giveUp := context.WithCancel(t.Context())
	result := inBackground(t, func() error { return errorOf(s.reads.Exec(ctx, "SELECT pg_sleep(600)")) })
	awaitSession(t, session(t, direct), "wait_event = 'PgSleep'")
	giveUp()
	err := result()
	if after := fillPool(t, s); !interrupted(err) || !slices.Equal(before, after) {
		t.Errorf("got %v; the sessions were %v, and are %v", err, before, after)
	}
}
