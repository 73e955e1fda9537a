package postgres

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/store/postgres/pgdial"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// withoutStandby starts a server that hides its warnings, and whose synchronous standby is absent. Only sessions that
// turn synchronous_commit on wait for the standby.
func withoutStandby(t *testing.T) *servers.Postgres {
	t.Helper()
	p := servers.NewPostgres(t)
	p.Execute(t, "ALTER ROLE reparto SET synchronous_commit = local",
		"ALTER ROLE reparto SET client_min_messages = error",
		"ALTER SYSTEM SET synchronous_standby_names = 'absent'")
	p.Stop(t)
	p.Start(t)
	return p
}

// awaitStandbyAfterWrites makes each transaction that writes to one of the tables wait for the standby.
func awaitStandbyAfterWrites(t *testing.T, admin *pgx.Conn, tables ...string) {
	t.Helper()
	run(t, admin, `CREATE OR REPLACE FUNCTION await_standby() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN SET LOCAL synchronous_commit = on; RETURN NULL; END'`)
	for _, table := range tables {
		run(t, admin, "CREATE TRIGGER await_standby AFTER INSERT OR UPDATE ON "+table+
			" FOR EACH ROW EXECUTE FUNCTION await_standby()")
	}
}

// giveUpDuringCommit ends the context of a call once a commit waits for the standby, and returns the call's error.
func giveUpDuringCommit(t *testing.T, admin *pgx.Conn, call func(context.Context) error) error {
	t.Helper()
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	result := inBackground(t, func() error { return call(ctx) })
	awaitSession(t, admin, "wait_event = 'SyncRep'")
	giveUp()
	return result()
}

const insertRow = "INSERT INTO written VALUES (1)"

// implicitCommits has each way in which pgx commits outside a transaction.
var implicitCommits = map[string]func(context.Context, *pgx.Conn) error{
	"simple": func(ctx context.Context, conn *pgx.Conn) error { return errorOf(conn.Exec(ctx, insertRow)) },
	"prepared": func(ctx context.Context, conn *pgx.Conn) error {
		return errorOf(conn.Exec(ctx, "INSERT INTO written VALUES ($1)", 1))
	},
	"query": func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, insertRow+" RETURNING n").Scan(new(int))
	},
	"batch": func(ctx context.Context, conn *pgx.Conn) error {
		var b pgx.Batch
		b.Queue(insertRow)
		b.Queue(insertRow)
		return conn.SendBatch(ctx, &b).Close()
	},
}

func TestLend_CallerGivesUpBeforeTheStandbyHasIt_FailsAndKeepsTheConnection(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := withoutStandby(t)
	for _, way := range []string{"direct", "pooler", "application"} {
		t.Run(way, func(t *testing.T) {
			url := p.Database(t)
			admin := session(t, url)
			run(t, admin, "CREATE TABLE written (n int)")
			awaitStandbyAfterWrites(t, admin, "written")
			if way == "pooler" {
				url = strings.Replace(url, "127.0.0.1:"+p.Port, p.Pooler(t, "session"), 1)
			}
			v, err := pgdial.New(url)
			check(t, err)
			if way == "application" {
				config, err := pgxpool.ParseConfig(url + "&default_query_exec_mode=simple_protocol")
				check(t, err)
				v, err = pgdial.OfPool(config)
				check(t, err)
			}
			s, err := OpenAt(t.Context(), v, Options{Migrate: true, Lease: 10 * time.Minute})
			check(t, err)
			defer closeStore(t, s)
			check(t, s.Lend(t.Context(), func(_ context.Context, conn *pgx.Conn) error {
				run(t, conn, "SET client_min_messages = error") // the rule must not need the warning
				for name, commit := range implicitCommits {
					err := giveUpDuringCommit(t, admin, func(ctx context.Context) error { return commit(ctx, conn) })
					if !interrupted(err) || !mayTakeEffect(err) {
						t.Errorf("%s: got %v", name, err)
					}
					run(t, conn, "SELECT 1")
				}
				return nil
			}))
		})
	}
}

// The standalone relay's connection has no grace period.
func TestGuard_CallerGivesUpDuringAnExplicitCommit_Fails(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	p := withoutStandby(t)
	for _, grace := range []time.Duration{0, 200 * time.Millisecond} {
		url := p.Database(t)
		admin := session(t, url)
		conn, _ := connectGuarded(t, url, grace)
		run(t, conn, "BEGIN; SET LOCAL synchronous_commit = on; CREATE TABLE written ()")
		err := giveUpDuringCommit(t, admin, func(ctx context.Context) error { return errorOf(conn.Exec(ctx, "COMMIT")) })
		if !mayTakeEffect(err) {
			t.Errorf("with a grace of %v: got %v", grace, err)
		}
	}
}

func TestWrite_CallerGivesUpBeforeTheStandbyHasIt_FailsAndSoDoItsRepeats(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := withoutStandby(t).URL("postgres")
	first, other := openWithLease(t, url, 10*time.Minute), openWithLease(t, url, 10*time.Minute)
	admin, tasks := session(t, url), newTasks(1)
	awaitStandbyAfterWrites(t, admin, "reparto.setting") // each Write counts itself there
	for i, s := range []*Store{first, first, other} {
		err := giveUpDuringCommit(t, admin, func(ctx context.Context) error { return errorOf(s.Write(ctx, tasks)) })
		if err == nil {
			t.Errorf("write %d counts as stored", i)
		}
		if visible := ask(t, admin, "SELECT count(*) FROM reparto.task"); visible != "1" {
			t.Errorf("the primary shows %s tasks after write %d", visible, i)
		}
	}
}

func TestStore_AdministratorCancelsTheWaitForTheStandby_StatementFails(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := withoutStandby(t).URL("postgres")
	s, admin := openWithLease(t, url, 10*time.Minute), session(t, url)
	awaitStandbyAfterWrites(t, admin, "reparto.task")
	result := inBackground(t, func() error { return errorOf(s.Write(t.Context(), newTasks(1))) })
	awaitSession(t, admin, "wait_event = 'SyncRep'")
	run(t, admin, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	if result() == nil {
		t.Error("the write counts as stored")
	}
}

func connectGuarded(t *testing.T, url string, grace time.Duration) (*pgx.Conn, *pgdial.Canceller) {
	t.Helper()
	v, err := pgdial.New(url)
	check(t, err)
	config, err := v.Config(t.Context())
	check(t, err)
	canceller := pgdial.OpenCanceller(t.Context())
	t.Cleanup(func() { canceller.Close(t.Context()) })
	v.Guard(config, grace, canceller)
	conn, err := pgx.ConnectConfig(t.Context(), config)
	check(t, err)
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	return conn, canceller
}

func TestGuard_RequestToCancelGetsNoAnswer_StaysOpenUntilClose(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	direct := database(t)
	relay, url := relayed(t, servers.SharedPostgres(t), direct)
	conn, canceller := connectGuarded(t, url, 2*time.Second)
	stalled, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer stalled.Close()
	relay.Redirect(stalled.Addr().String())

	admin := session(t, direct)
	run(t, admin, "SELECT pg_advisory_lock(1)")
	ctx, giveUp := context.WithCancel(t.Context())
	result := inBackground(t, func() error { return errorOf(conn.Exec(ctx, "SELECT pg_advisory_lock(1)")) })
	awaitSession(t, admin, "wait_event = 'advisory'")
	giveUp()
	request, err := stalled.Accept()
	check(t, err)
	defer request.Close()
	if err := result(); !errors.Is(err, pgdial.ErrSilent) {
		t.Errorf("got %v", err)
	}

	hangsUpWithin := func(limit time.Duration) bool {
		check(t, request.SetReadDeadline(time.Now().Add(limit)))
		_, err := io.Copy(io.Discard, request)
		return !errors.Is(err, os.ErrDeadlineExceeded)
	}
	if hangsUpWithin(time.Second) {
		t.Error("the request has ended with its statement")
	}
	closed := inBackground(t, func() error { canceller.Close(ctx); return nil })
	if !hangsUpWithin(10 * time.Second) {
		t.Error("Close leaves the request to its timeout")
	}
	check(t, closed())
}
