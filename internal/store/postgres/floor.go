package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"reparto/internal/store/record"
)

// The floor is meta.reads_from: the oldest record.Generation that may hold a journal. It rises when the last holder of
// an older generation has gone, and never falls. schema/11.sql has the trigger that enforces it.

// oldestNeighbour is the oldest generation that may share the database with this one.
const oldestNeighbour = record.Generation - 1

// transactor is a connection or a pool.
type transactor interface {
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
}

// keepOlderOut raises the floor to oldestNeighbour. It fails and names them if older balancers are connected.
func keepOlderOut(ctx context.Context, db transactor) error {
	const raise = "UPDATE reparto.meta SET reads_from = $1 WHERE reads_from < $1" // waits for those that take a journal
	const connected = `SELECT DISTINCT holder_name || ' (' || build || ')' FROM reparto.journal j
WHERE reparto.holder_generation(holder, build, generation, generation_of) < $1 AND ` + holderIsConnected + ` ORDER BY 1`
	return pgx.BeginTxFunc(ctx, db, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		raised, err := tx.Exec(ctx, raise, oldestNeighbour)
		if err != nil || raised.RowsAffected() == 0 {
			return err
		}
		older, err := selectStrings(ctx, tx, connected, oldestNeighbour)
		if err != nil || len(older) == 0 {
			return err
		}
		return fmt.Errorf("balancers older than 0.%d.0 use the database: %s: replace them with 0.%[1]d.0, or stop them",
			oldestNeighbour, strings.Join(older, ", "))
	})
}

// Floor returns the generation of the oldest balancer that may use the database, as of the last Beat.
func (s *Store) Floor() int { return int(s.floor.Load()) }

// queueFloor raises the floor to this balancer's generation if it can, and reads it.
func (s *Store) queueFloor(b *pgx.Batch) {
	b.Queue("SELECT reparto.raise_floor($1)", record.Generation).QueryRow(func(row pgx.Row) error {
		var floor int32
		err := row.Scan(&floor)
		if err == nil {
			s.floor.Store(floor)
		}
		return err
	})
}

// raiseFloor follows takeJournal, so that a balancer without older peers serves new SDKs from its start.
func (s *Store) raiseFloor(ctx context.Context) error {
	var b pgx.Batch
	s.queueFloor(&b)
	return s.reads.SendBatch(ctx, &b).Close()
}
