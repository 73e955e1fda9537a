package outbox

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// beginWithSettings overrides the settings of the application's database on which this package
// depends, for one transaction. READ COMMITTED lets a statement see what another relay has deleted.
const beginWithSettings = `BEGIN ISOLATION LEVEL READ COMMITTED;
	SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = '15s';
	SET LOCAL client_encoding = UTF8; SET LOCAL bytea_output = hex;
	SET LOCAL DateStyle = ISO; SET LOCAL IntervalStyle = postgres; SET LOCAL TimeZone = UTC;
	SET LOCAL search_path = pg_catalog; SET LOCAL jit = off;
	SELECT set_config('transaction_timeout', '0', true) WHERE current_setting('transaction_timeout', true) IS NOT NULL`

// transact calls do in a transaction, which it commits unless do fails.
func transact[V any](ctx context.Context, conn *pgx.Conn, do func(pgx.Tx) (V, error)) (v V, err error) {
	err = pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: beginWithSettings}, func(tx pgx.Tx) (err error) {
		v, err = do(tx)
		return err
	})
	return v, err
}

// Error codes of PostgreSQL.
const (
	invalidBytes   = "22021"
	untranslatable = "22P05"
	noSchema       = "3F000"
	noPrivilege    = "42501"
	noFunction     = "42883"
)

func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains(codes, e.Code)
}
