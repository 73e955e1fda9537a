package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/wire/loop"
)

// A change of a table needs a lock that excludes all others, and every write queues behind the request for
// it. So the request is made only when nothing long is in its way, and is given up after 200 ms.

// liftLimits returns a statement that lifts the time limits which the server or the user may have: for the
// transaction if local is set, otherwise for the session. Only PostgreSQL 17 has transaction_timeout.
func liftLimits(local bool) string {
	return fmt.Sprintf(`SELECT set_config(name, '0', %t) FROM pg_settings
WHERE name IN ('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout')`, local)
}

// inUseError means that long transactions use the tables, so their lock was not requested.
type inUseError struct{ users []string }

func (e *inUseError) Error() string { return "the tables are in use by " + strings.Join(e.users, ", ") }

// isBusy reports whether other sessions have prevented a change of the tables.
func isBusy(err error) bool {
	var inUse *inUseError
	return errors.As(err, &inUse) || isCode(err, lockTimeout) || isCode(err, deadlock) || errors.Is(err, errAgain)
}

// describeSession names the row a of pg_stat_activity by what every user may see of it.
const describeSession = `CASE WHEN a.pid IS NULL THEN 'a prepared transaction'
	WHEN a.usename IS NULL THEN format('process %s of the server (autovacuum)', a.pid)
	ELSE format('session %s of the user %s (%s)', a.pid, a.usename,
		coalesce(nullif(a.application_name, ''), 'without a name')) END`

// selectUsers selects the transactions that have locked the tables $1 or their partitions, except vacuum.
const selectUsers = `SELECT DISTINCT l.virtualtransaction, ` + describeSession + `
FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid)
WHERE l.granted AND l.mode <> 'ShareUpdateExclusiveLock' AND l.pid IS DISTINCT FROM pg_backend_pid()
AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
AND (l.relation = ANY($1::text[]::regclass[])
	OR l.relation IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = ANY($1::text[]::regclass[])))`

// A transaction counts as long if it is still there after userLooks looks, userPause apart.
const (
	userLooks = 20
	userPause = 25 * time.Millisecond
)

// awaitUsers returns when the transactions that use the tables now have ended, or an inUseError if some
// are long. It holds up nothing.
func awaitUsers(ctx context.Context, db querier, tables []string) error {
	type user struct{ Transaction, Name string }
	var left []user
	for look := range userLooks {
		rows, _ := db.Query(ctx, selectUsers, tables) // rows has the error
		now, err := pgx.CollectRows(rows, pgx.RowToStructByPos[user])
		if err != nil {
			return err
		}
		if look > 0 {
			now = slices.DeleteFunc(now, func(u user) bool { return !slices.Contains(left, u) })
		}
		if len(now) == 0 {
			return nil
		}
		left = now
		loop.Sleep(ctx, userPause)
	}
	inUse := &inUseError{}
	for _, u := range left {
		inUse.users = append(inUse.users, u.Name)
	}
	slices.Sort(inUse.users)
	return inUse
}

// clearWay prepares tx for statements that lock the tables, and limits their wait to 200 ms. Writes go on
// meanwhile. If the way is not clear, its error satisfies isBusy.
func clearWay(ctx context.Context, tx pgx.Tx, tables []string) error {
	if err := awaitUsers(ctx, tx, tables); err != nil {
		return err
	}
	// Autovacuum gives way only to a session that has waited for deadlock_timeout. This lock conflicts with
	// it, and not with writes. The last limit frees the tables if this process freezes.
	_, err := tx.Exec(ctx, liftLimits(true)+`;
SELECT set_config('lock_timeout', (setting::bigint + 2000)::text, true)
	FROM pg_settings WHERE name = 'deadlock_timeout';
LOCK TABLE `+strings.Join(tables, ", ")+` IN SHARE UPDATE EXCLUSIVE MODE;
SET LOCAL lock_timeout = 200;
SET LOCAL idle_in_transaction_session_timeout = 5000`, pgx.QueryExecModeSimpleProtocol)
	return err
}

// alter runs statements that lock a table for a moment, in one transaction; see clearWay.
func alter(ctx context.Context, conn *pgx.Conn, table, sql string) error {
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if err := clearWay(ctx, tx, []string{table}); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, sql, pgx.QueryExecModeSimpleProtocol)
		return err
	})
}

// selectStrings returns the only column of a query.
func selectStrings(ctx context.Context, db querier, sql string, args ...any) ([]string, error) {
	rows, _ := db.Query(ctx, sql, args...) // rows has the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// allTables returns the names of the tables, without partitions.
func allTables(ctx context.Context, db querier) ([]string, error) {
	return selectStrings(ctx, db, `SELECT format('reparto.%I', relname) FROM pg_class c
WHERE relnamespace = 'reparto'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition
AND `+ownRelation+` ORDER BY 1`)
}

// ownRelation is the condition that the row c of pg_class is no part of an extension. An extension that the
// user "reparto" creates goes into the schema of that name.
const ownRelation = `NOT EXISTS (SELECT FROM pg_depend
	WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')`
