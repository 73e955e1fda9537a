package outbox

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// Status describes the committed rows.
type Status struct {
	// Rows wait for the balancer. The oldest has done so for Oldest.
	Rows   int64
	Oldest time.Duration
	// Refused rows stay until they are retried or discarded.
	Refused int64
	// Distant rows wait until their time, or that of a dependency, is near enough for the balancer.
	Distant int64
}

// ReadStatus counts the rows.
func ReadStatus(ctx context.Context, conn *pgx.Conn) (Status, error) {
	return transact(ctx, conn, func(tx pgx.Tx) (s Status, err error) {
		err = tx.QueryRow(ctx, `SELECT count(*) FILTER (WHERE refusal IS NULL),
			count(*) FILTER (WHERE `+isRefused+`), count(*) FILTER (WHERE `+isAside+`),
			coalesce(clock_timestamp() - min(created_at) FILTER (WHERE refusal IS NULL), '0')
			FROM reparto_outbox.task`).Scan(&s.Rows, &s.Refused, &s.Distant, &s.Oldest)
		return s, err
	})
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
	return transact(ctx, conn, func(tx pgx.Tx) ([]Refused, error) {
		rows, _ := tx.Query(ctx, `SELECT id, function, created_at, refusal FROM reparto_outbox.task
			WHERE `+isRefused+` ORDER BY seq LIMIT $1`, limit) // rows has the error
		return pgx.CollectRows(rows, pgx.RowToStructByPos[Refused])
	})
}

// Retry lets the relay send the refused rows with these IDs again; nil means all. A distant row counts
// only by its ID. It returns the ID of each.
func Retry(ctx context.Context, conn *pgx.Conn, ids []string) ([]string, error) {
	return changeRefused(ctx, conn, "UPDATE reparto_outbox.task SET refusal = NULL", ids)
}

// Discard is like Retry, but deletes the rows.
func Discard(ctx context.Context, conn *pgx.Conn, ids []string) ([]string, error) {
	return changeRefused(ctx, conn, "DELETE FROM reparto_outbox.task", ids)
}

func changeRefused(ctx context.Context, conn *pgx.Conn, change string, ids []string) ([]string, error) {
	return transact(ctx, conn, func(tx pgx.Tx) ([]string, error) {
		const which = " WHERE refusal IS NOT NULL AND ($1 AND " + isRefused + " OR id = ANY($2)) RETURNING id"
		rows, _ := tx.Query(ctx, change+which, ids == nil, ids) // rows has the error
		return pgx.CollectRows(rows, pgx.RowTo[string])
	})
}
