package server

import (
	"context"
	"log/slog"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// The old balancer keeps its worker and its store, and only its relay fails.
func TestOutboxTurn_RelayOfTheOtherBalancerFails_ThisOneRelaysUntilItWorks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	database := servers.SharedPostgres(t).Database(t)
	db, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	execute := func(sql string) {
		t.Helper()
		if _, err := db.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	start := func(name string, log *testkit.Output) *linked {
		return namedBalancer(t, name, Options{
			Store: database + "&options=" + url.QueryEscape("-ctest.balancer="+name), Log: log.Logger(slog.LevelInfo),
			Outbox: Outbox{Relay: true}, Cluster: Cluster{OneAddress: true},
		})
	}
	var oldLog, nextLog testkit.Output
	old := start("old", &oldLog)
	old.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }}, 1)
	next := start("next", &nextLog)
	const leaves = "leaves the outbox to one that has"
	nextLog.WaitFor(t, leaves)

	execute(`CREATE FUNCTION fail_old() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF current_setting('test.balancer') = 'old' THEN RAISE 'the old relay fails'; END IF;
			RETURN NULL;
		END $$;
		CREATE TRIGGER fail_old BEFORE UPDATE OR DELETE ON reparto_outbox.task EXECUTE FUNCTION fail_old()`)
	execute(`SELECT reparto_outbox.enqueue('f', '1')`)
	oldLog.WaitFor(t, "the old relay fails")
	testkit.Eventually(t, "the next balancer has relayed the row", func() bool {
		var rows int
		err := db.QueryRow(t.Context(), "SELECT count(*) FROM reparto_outbox.task").Scan(&rows)
		return err == nil && rows == 0
	})

	// Without rows, the old relay works again.
	testkit.Eventually(t, "the next balancer "+leaves+" a worker again", next.s.relay.turn.yields)
}
