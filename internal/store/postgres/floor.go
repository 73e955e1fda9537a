package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"reparto/internal/store/record"
)

// The floor is meta.reads_from: the oldest record.Generation that may hold a journal. It rises when the last holder of
// an older generation has gone, and never falls. schema/11.sql has the trigger that enforces it.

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
