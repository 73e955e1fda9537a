package postgres

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// partitionDays is for how many days from today on there are partitions: one more than the
// function reparto.drop_on uses, for the time around midnight.
const partitionDays = 9

// runMaintenance counts the tasks of this balancer each minute and deletes old outcomes
// each hour, until the Store is closed.
func (s *Store) runMaintenance() {
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	failed := false
	for n := 1; ; n++ {
		select {
		case <-s.life.Done():
			return
		case <-tick.C:
		}
		err := cmp.Or(s.noticeUpgrade(s.life), s.countTasks(s.life))
		if n%60 == 0 && err == nil {
			if err = s.partition(s.life, 0); err == nil {
				err = s.deleteOutcomes(s.life)
			}
			if err == nil && s.HasNotes() {
				err = sweepNotes(s.life, s.reads)
			}
			if err == nil && s.linked.Load() {
				err = sweepEdges(s.life, s.reads)
			}
		}
		if err != nil && !failed && !broken(err) && s.life.Err() == nil { // the dispatcher logs broken connections
			s.o.Log.Warn("PostgreSQL: old outcomes were not deleted, or tasks not counted; the balancer tries again", "error", s.explain(s.life, "maintain the tables", err))
		}
		failed = err != nil
	}
}

// countTasks stores the number of unfinished tasks of each journal that this Store holds.
func (s *Store) countTasks(ctx context.Context) error {
	count := `UPDATE reparto.journal j SET tasks = (SELECT count(*) FROM reparto.task t WHERE t.journal = j.id) WHERE holder = $1`
	if s.indexed.Load() {
		count = countTasksByShelves
	}
	_, err := s.reads.Exec(ctx, count, s.holder)
	if err == nil { // a message may have been sent while its journal was deleted
		_, err = s.reads.Exec(ctx, "DELETE FROM reparto.mail m WHERE NOT EXISTS (SELECT FROM reparto.journal j WHERE j.id = m.journal)")
	}
	return err
}

// partition creates the partitions of the next days, and drops those of past days with
// their outcomes. It counts from the day that is ahead days after today.
//
// That needs locks for which all writes would wait while another session, such as a
// backup, reads the table. So it fails after 200 ms; the next hour will do.
func (s *Store) partition(ctx context.Context, ahead int) error {
	return pgx.BeginFunc(ctx, s.reads, func(tx pgx.Tx) error {
		// Outcomes may have come before their partition, which can't be created then.
		_, err := tx.Exec(ctx, fmt.Sprintf(`SELECT pg_advisory_xact_lock(%d, 0);
SET LOCAL lock_timeout = 200;
SET LOCAL statement_timeout = 0;
SET LOCAL jit = off;
UPDATE reparto.outcome_rest SET drop_on = 'infinity' WHERE drop_on <> 'infinity'`, lockMaintenance), pgx.QueryExecModeSimpleProtocol)
		if err != nil {
			return err
		}
		linked, err := s.hasEdges(ctx, tx)
		if linked {
			_, err = tx.Exec(ctx, rescueNeeded, ahead)
		}
		if err == nil {
			_, err = tx.Exec(ctx, rescueChildren, ahead)
		}
		if err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `WITH today AS (SELECT (now() AT TIME ZONE 'UTC')::date + $1::int AS today),
	days AS (SELECT today + n AS day, 'outcome_' || to_char(today + n, 'YYYYMMDD') AS name FROM today, generate_series(0, $2::int - 1) n),
	partitions AS (SELECT c.relname::text AS name FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid WHERE i.inhparent = 'reparto.outcome'::regclass)
SELECT format('CREATE TABLE reparto.%I PARTITION OF reparto.outcome FOR VALUES FROM (%L) TO (%L)', name, day, day + 1)
	FROM days WHERE name NOT IN (SELECT name FROM partitions)
UNION ALL SELECT format('DROP TABLE reparto.%I', name) FROM partitions WHERE name ~ '^outcome_[0-9]{8}$' AND name < (SELECT min(name) FROM days)`, ahead, partitionDays)
		if err != nil {
			return err
		}
		statements, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			return err
		}
		for _, sql := range statements {
			if _, err := tx.Exec(ctx, sql, pgx.QueryExecModeSimpleProtocol); err != nil {
				return err
			}
		}
		return nil
	})
}

// deleteOutcomes deletes the outcomes without a partition of their day whose time has
// passed, some at a time. It looks at a needed child again after a day.
func (s *Store) deleteOutcomes(ctx context.Context) error {
	due := "forget_at < now()"
	if s.linked.Load() {
		due += " AND NOT " + neededOutcome
	}
	for {
		var n int
		err := s.reads.QueryRow(ctx, `WITH due AS (SELECT ctid AS place, `+neededChild+` AS needed FROM reparto.outcome_rest o WHERE `+due+` ORDER BY forget_at LIMIT 5000),
kept AS (UPDATE reparto.outcome_rest SET forget_at = now() + interval '1 day' WHERE ctid = ANY(ARRAY(SELECT place FROM due WHERE needed))),
deleted AS (DELETE FROM reparto.outcome_rest WHERE ctid = ANY(ARRAY(SELECT place FROM due WHERE NOT needed)))
SELECT count(*) FROM due`).Scan(&n)
		if err != nil || n == 0 {
			return err
		}
	}
}
