package outbox

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// SQL creates the schema reparto_outbox. A later version is a further file, which follows this one.
//
//go:embed schema/1.sql
var SQL string

// version is what reparto_outbox.version() returns after SQL.
const version = 1

// lockKey is that of the advisory lock which a relay holds during a round. It spells "rprt", "obox".
const lockKey = "1919971956, 1868722040"

// ErrNotInstalled means that the database has no outbox.
var ErrNotInstalled = errors.New(`the database has no outbox: run "outbox install", or the output of "outbox sql"`)

// Install creates the outbox unless the database has it, and reports whether it did.
func Install(ctx context.Context, conn *pgx.Conn) (created bool, err error) {
	if err := CheckVersion(ctx, conn); !errors.Is(err, ErrNotInstalled) {
		return false, err
	}
	// Without arguments, all statements are one transaction. The lock is against a second Install.
	_, err = conn.Exec(ctx, "SELECT pg_advisory_xact_lock("+lockKey+");\n"+SQL, pgx.QueryExecModeSimpleProtocol)
	return err == nil, err
}

// CheckVersion returns an error unless the database has an outbox that this package can use.
func CheckVersion(ctx context.Context, conn *pgx.Conn) error {
	var installed int
	err := conn.QueryRow(ctx, "SELECT reparto_outbox.version()").Scan(&installed)
	const noSchema, noFunction = "3F000", "42883"
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && (e.Code == noSchema || e.Code == noFunction) {
		return ErrNotInstalled
	}
	if err == nil && installed != version {
		return fmt.Errorf("the outbox has version %d, and this program knows %d: use a newer one", installed, version)
	}
	return err
}

// Status describes the committed rows.
type Status struct {
	// Rows wait for the balancer. The oldest has done so for Oldest.
	Rows   int64
	Oldest time.Duration
	// Refused rows stay until they are retried or discarded.
	Refused int64
}

// ReadStatus counts the rows.
func ReadStatus(ctx context.Context, conn *pgx.Conn) (s Status, err error) {
	var seconds float64
	err = conn.QueryRow(ctx, `SELECT count(*) FILTER (WHERE refusal IS NULL), count(refusal),
		coalesce(extract(epoch FROM clock_timestamp() - min(created_at) FILTER (WHERE refusal IS NULL)), 0)::float8
		FROM reparto_outbox.task`).Scan(&s.Rows, &s.Refused, &seconds)
	s.Oldest = time.Duration(seconds * float64(time.Second))
	return s, err
}

// Refused is a row that the balancer has refused for good.
type Refused struct {
	ID        string    `json:"task_id"`
	Function  string    `json:"function"`
	CreatedAt time.Time `json:"create_time"`
	Refusal   string    `json:"refusal"`
}

// ListRefused returns at most limit refused rows, the oldest first.
func ListRefused(ctx context.Context, conn *pgx.Conn, limit int) ([]Refused, error) {
	rows, _ := conn.Query(ctx, `SELECT id, function, created_at, refusal FROM reparto_outbox.task
		WHERE refusal IS NOT NULL ORDER BY seq LIMIT $1`, limit) // rows has the error
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Refused])
}

// Retry lets the relay send the refused rows with these IDs again; nil means all. It returns the ID of each.
func Retry(ctx context.Context, conn *pgx.Conn, ids []string) ([]string, error) {
	return changeRefused(ctx, conn, "UPDATE reparto_outbox.task SET refusal = NULL", ids)
}

// Discard is like Retry, but deletes the rows.
func Discard(ctx context.Context, conn *pgx.Conn, ids []string) ([]string, error) {
	return changeRefused(ctx, conn, "DELETE FROM reparto_outbox.task", ids)
}

func changeRefused(ctx context.Context, conn *pgx.Conn, change string, ids []string) ([]string, error) {
	rows, _ := conn.Query(ctx, change+" WHERE refusal IS NOT NULL AND ($1 OR id = ANY($2)) RETURNING id", ids == nil, ids) // rows has the error
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
