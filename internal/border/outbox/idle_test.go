package outbox_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/border/outbox"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/repartotest"
)

// An idle relay only polls with one cheap query, and starts a transaction to move rows when the poll finds work. The
// test checks that an idle relay notices a delayed task, a signal, and a refused task that is retried. Only one of
// these rows becomes ready at a time. Otherwise the transaction for one row could also move a row that the poll has
// missed, and hide that fault. Most tests of the relay are in internal/program/outbox.
func TestRelay_Idle_FindsEachKindOfWork(t *testing.T) {
	db, err := pgxpool.New(t.Context(), servers.SharedPostgres(t).Database(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(db.Close)
	execute := func(sql string) {
		if _, err := db.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	var turns atomic.Int64
	lend := func(ctx context.Context, use func(context.Context, *pgx.Conn) error) error {
		defer turns.Add(1)
		return db.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return use(ctx, conn.Conn()) })
	}
	awaitGone := func(rows string) {
		// Give up after 3000 polls, which normally take well under a minute. Once a minute, the relay starts a
		// transaction whatever its poll finds. If the test waited that long, that transaction would move the rows, and
		// the test would pass even with a broken poll.
		tooLate := turns.Load() + 3000
		testkit.Eventually(t, "no row is left in "+rows, func() bool {
			if turns.Load() > tooLate {
				t.Fatalf("the relay keeps polling, and leaves %s", rows)
			}
			found, err := db.Exec(t.Context(), "SELECT FROM reparto_outbox."+rows)
			return err == nil && found.RowsAffected() == 0
		})
		idle := turns.Load() + 3
		testkit.Eventually(t, "the relay is idle", func() bool { return turns.Load() >= idle })
	}
	balancer := repartotest.Start(t).Client()
	execute(outbox.SQL)
	execute(`SELECT reparto_outbox.enqueue('f', 'x', '{"task_id":"first","delay":"1.9s"}');
SELECT reparto_outbox.enqueue('f', 'x', '{"task_id":"second","delay":"3.9s"}');
SELECT reparto_outbox.enqueue('f', 'x', '{"task_id":"refused"}');
UPDATE reparto_outbox.task SET refusal = CASE id WHEN 'refused' THEN 'MAY_NOT_SUBMIT' ELSE '' END`)
	o := outbox.Options{Lend: lend, Poll: 5 * time.Millisecond, Log: slog.New(slog.DiscardHandler)}
	testkit.Background(t, func(ctx context.Context) error {
		outbox.NewRelay(balancer, o).Run(ctx)
		return nil
	})

	// Wait until the relay has moved the two delayed tasks. Only the row that is marked as refused stays.
	awaitGone("task WHERE id <> 'refused'")
	// Check that polling finds a signal. Send two in turn, because the relay may still be busy with the earlier rows,
	// and may then pick up the first signal without polling.
	for range 2 {
		execute("SELECT reparto_outbox.send('first', 'paid')")
		awaitGone("signal")
	}
	execute("UPDATE reparto_outbox.task SET refusal = NULL")
	awaitGone("task")
	for _, id := range []string{"first", "second", "refused"} {
		if _, err := balancer.Get(t.Context(), id); err != nil {
			t.Error(err)
		}
	}
}
