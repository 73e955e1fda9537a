package pginspect

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Probe takes a task through the tables, and rolls that back. It tells a fault that affects
// all changes, which must be kept for later, from one that affects a single change.
func Probe(ctx context.Context, db *pgxpool.Pool) error {
	tx, err := db.Begin(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback(ctx) }() // which closes the connection if it fails
	var b pgx.Batch
	id := uuid.NewString()
	b.Queue("SELECT reparto.fence('{}', '{}')")
	b.Queue("INSERT INTO reparto.task (id, journal, function, owner, state, record) SELECT $1, id, 'probe', '', 2, '' FROM reparto.journal LIMIT 1", id)
	b.Queue("UPDATE reparto.task SET state = 3 WHERE id = $1 AND NOT EXISTS (SELECT FROM reparto.outcome WHERE id = $1)", id)
	b.Queue(`WITH ended AS (DELETE FROM reparto.task WHERE id = $1 RETURNING id, journal, function, owner, record)
INSERT INTO reparto.outcome (id, journal, function, owner, record, state, forget_at, drop_on) SELECT *, 4, now(), reparto.drop_on(now()) FROM ended`, id)
	return tx.SendBatch(ctx, &b).Close()
}
