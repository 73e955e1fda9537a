//go:build linux

package recipes

import (
	"strings"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

const onPostgres = "reparto-balancer --store postgres:///reparto"

// usePostgres starts a PostgreSQL server with an empty database "reparto", and points all later commands of this shell
// at that server.
func (s *shell) usePostgres() *servers.Postgres {
	server := servers.NewPostgres(s.T)
	s.env = append(s.env, "PGHOST=127.0.0.1", "PGPORT="+server.Port, "PGUSER=reparto")
	s.run("createdb reparto")
	return server
}

func psql(database, statements string) string {
	return "psql -Atq -v ON_ERROR_STOP=1 " + database + " <<'SQL'\n" + statements + "\nSQL"
}

func TestDump_OfARunningCluster_RestoresThatMoment(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.usePostgres()
	b := s.serve(onPostgres)
	s.fill()
	s.run(s.recipe("operate/postgres.md", "pg_dump"))
	s.run("reparto cancel waiting; reparto delete order-7; reparto enqueue sum 1")
	s.stop(b)

	s.serve(s.recipe("operate/postgres.md", "pg_restore"))
	s.wantFilled()
}

func TestCopy_OfAStoppedBalancer_MovesAllToPostgres(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.usePostgres()
	b := s.serve("reparto-balancer")
	s.fill()
	s.stop(b)

	s.run(s.recipe("operate/cluster.md", "store copy"))
	s.serve(onPostgres)
	s.wantFilled()
}

func TestCopy_OfAPodsCheckpoint_MovesAllToPostgres(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.usePostgres()
	b := s.serve("reparto-balancer")
	s.fill()

	// A stand-in for kubectl, which runs the command after "exec POD --" locally.
	const kubectl = `kubectl() { shift 3; "$@"; }; `
	s.run(kubectl + strings.Replace(s.recipe("operate/kubernetes.md", "store copy"), "db.example", "", 1))
	s.stop(b)
	s.serve(onPostgres)
	s.wantFilled()
}

func TestMigrate_BesideABalancer_KeepsIndexesAndTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.usePostgres()
	s.serve(onPostgres)
	s.fill()
	indexes := psql("reparto", "SELECT indexname FROM pg_indexes WHERE tablename = 'task' ORDER BY 1")
	todays := s.run(indexes)

	s.run(s.recipe("operate/postgres.md", "store migrate"))
	s.want(indexes, todays)
	s.wantFilled()
}

func TestReplication_ToASubscriber_MovesTheStore(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	publisher := s.usePostgres()
	publisher.Execute(t, "ALTER SYSTEM SET wal_level = logical")
	publisher.Stop(t)
	publisher.Start(t)
	b := s.serve(onPostgres)
	s.run(psql("reparto", s.recipe("operate/postgres.md#Logical replication", "CREATE PUBLICATION")))
	s.run(s.recipe("operate/postgres.md#Logical replication", "pg_dump") + " reparto > schema.sql")

	s.usePostgres()
	s.run(psql("reparto", `\i schema.sql`))
	s.run(psql("reparto", s.recipe("operate/postgres.md#Logical replication", "DROP CONSTRAINT")))
	source := "'" + publisher.URL("reparto") + "'"
	s.run(psql("reparto", "CREATE SUBSCRIPTION moving CONNECTION "+source+" PUBLICATION changes"))
	s.await(psql("reparto", "SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel"), "t")
	s.fill()
	s.stop(b)
	end := publisher.Execute(t, "SELECT pg_current_wal_flush_lsn()")
	s.await(psql(source, "SELECT bool_and(replay_lsn >= '"+end+"') FROM pg_stat_replication"), "t")
	publisher.Stop(t)

	s.serve(onPostgres)
	s.wantFilled()
}

func TestOutbox_RefusedRows_AreDiscardedOrRetriedByID(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := newShell(t)
	s.usePostgres()
	s.run("createdb shop")
	s.serve("reparto-balancer")
	install, relay, _ := strings.Cut(s.recipe("guides/transactions.md", "reparto-outbox install"), "\n")
	enqueue := func(id string) {
		s.run(psql("shop", `SELECT reparto_outbox.enqueue('mail', '', '{"task_id":"`+id+`","after":["order"]}')`))
	}
	s.run(install)
	enqueue("receipt-7")
	enqueue("receipt-8")
	s.run(install) // installing the outbox again, as in an upgrade, must keep its two rows
	s.start(strings.Replace(relay, "localhost:9090", "$REPARTO_BALANCER", 1))
	refused := psql("shop", "SELECT id FROM reparto_outbox.task WHERE refusal <> '' ORDER BY 1")
	s.await(refused, "receipt-7 receipt-8")
	commands := strings.Split(s.recipe("guides/transactions.md", "reparto-outbox discard"), "\n")
	status, retry, discard := commands[0], commands[1], commands[2]
	if !strings.Contains(s.run(status), "receipt-7") {
		t.Error("the status lacks the refused row")
	}

	s.run(discard)
	s.want(psql("shop", "SELECT id FROM reparto_outbox.task"), "receipt-8")
	enqueue("receipt-7")
	s.await(refused, "receipt-7 receipt-8")
	s.run("reparto enqueue --id order sum 1")
	s.run(retry)
	s.await(listIDs, "order receipt-7")
	s.want(refused, "receipt-8")
}
