package outbox

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// work is the result of a poll of the outbox: what the relay may have to do next.
type work struct {
	tasks, signals bool // whether rows wait in the table of tasks, and in the table of signals
	taken          bool // another relay has the outbox's lock, and is moving the rows
}

// selectWork asks whether task rows or signal rows wait in the outbox. It also asks whether another relay holds the
// advisory lock that lets only one relay move rows at a time. It uses ORDER BY with LIMIT 1, so that PostgreSQL reads
// only the first entry of an index for each table. With EXISTS, PostgreSQL could choose to scan the table.
const selectWork = `SELECT tasks, signals,
	CASE WHEN tasks OR signals THEN NOT pg_try_advisory_xact_lock(` + lockKey + `) ELSE false END
FROM (SELECT (SELECT seq FROM reparto_outbox.task WHERE refusal IS NULL ORDER BY function, seq LIMIT 1) IS NOT NULL,
	(SELECT seq FROM reparto_outbox.signal WHERE refusal IS NULL ORDER BY seq LIMIT 1) IS NOT NULL
	OFFSET 0) waiting (tasks, signals)`

// poll checks with a single statement whether rows wait, so that an idle relay need not start a whole transaction. If
// poll can't tell, it reports that both tasks and signals wait.
func (r *Relay) poll(ctx context.Context, conn *pgx.Conn) (w work, err error) {
	everything := work{tasks: true, signals: true}
	canPoll := r.signals.usable && !r.serializable
	needsRound := len(r.apart)+len(r.signals.batches) > 0 || r.distant.isDue()
	if needsRound || !canPoll {
		return everything, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	err = conn.QueryRow(ctx, selectWork).Scan(&w.tasks, &w.signals, &w.taken)
	answered := ctx.Err() == nil && !conn.IsClosed()
	// If PostgreSQL has answered the poll with an error, assume that rows wait, so that the relay tries to read them in
	// a transaction. That may still succeed, because the transaction overrides settings of the connection, such as
	// statement_timeout. If the transaction fails too, the relay reports the transaction's error.
	if err != nil && answered {
		return everything, nil
	}
	return w, err
}

// checkDatabase checks that the relay supports the installed version of the outbox. It also records whether the default
// isolation level is serializable. A query at that level could make the application's transactions fail, so poll then
// sends none, and assumes that rows wait. The relay calls checkDatabase when it starts, and after each failure of the
// database.
func (r *Relay) checkDatabase(ctx context.Context, conn *pgx.Conn) error {
	if err := CheckVersion(ctx, conn); err != nil {
		return err
	}
	const isolation = "SELECT current_setting('default_transaction_isolation') = 'serializable'"
	return conn.QueryRow(ctx, isolation).Scan(&r.serializable)
}
