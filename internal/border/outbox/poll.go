package outbox

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// work is what a round may have to do.
type work struct {
	tasks, signals bool // such rows wait
	taken          bool // another relay is moving them
}

// selectWork reads the first entry of two indexes. EXISTS would let the server choose a scan of the table.
const selectWork = `SELECT tasks, signals,
	CASE WHEN tasks OR signals THEN NOT pg_try_advisory_xact_lock(` + lockKey + `) ELSE false END
FROM (SELECT (SELECT seq FROM reparto_outbox.task WHERE refusal IS NULL ORDER BY function, seq LIMIT 1) IS NOT NULL,
	(SELECT seq FROM reparto_outbox.signal WHERE refusal IS NULL ORDER BY seq LIMIT 1) IS NOT NULL
	OFFSET 0) waiting (tasks, signals)`

// poll spares an idle relay its rounds. It is one statement, with the settings of the session.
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
	if err != nil && answered { // the round has its own settings, and reports what still fails
		return everything, nil
	}
	return w, err
}

// checkDatabase precedes the first round, and the first after each failure of the database.
func (r *Relay) checkDatabase(ctx context.Context, conn *pgx.Conn) error {
	if err := CheckVersion(ctx, conn); err != nil {
		return err
	}
	const isolation = "SELECT current_setting('default_transaction_isolation') = 'serializable'"
	return conn.QueryRow(ctx, isolation).Scan(&r.serializable)
}
