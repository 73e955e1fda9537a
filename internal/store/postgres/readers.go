package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// meta.reads_from is the earliest record.Generation that can use the tables and read all tasks in
// them. Every release compares it with its own at the start.

// queueReaders raises meta.reads_from in the transaction that stores a task which needs that.
func (t *transaction) queueReaders(entries []*entry) {
	needs := 1
	for _, e := range entries {
		for _, r := range [...]*task.Record{e.change.Record, e.change.Callback} {
			if r != nil {
				needs = max(needs, record.Needs(r))
			}
		}
	}
	if needs > 1 {
		t.batch.Queue("UPDATE reparto.meta SET reads_from = $1 WHERE reads_from < $1", needs)
	}
}

// surveyReaders sets meta.reads_from to what the stored tasks need, which may be less than before.
// It reads all tasks.
func (v server) surveyReaders(ctx context.Context) error {
	conn, err := v.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	var noted, has int
	if err := conn.QueryRow(ctx, "SELECT reads_from, version FROM reparto.meta").Scan(&noted, &has); err != nil || noted > record.Generation || has > len(steps) {
		return err // only a newer balancer knows what its tables need
	}
	return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		needs, err := neededByTasks(ctx, tx)
		if err != nil || needs == noted {
			return err
		}
		if needs > noted {
			_, err = tx.Exec(ctx, "UPDATE reparto.meta SET reads_from = $1 WHERE reads_from < $1", needs)
			return err
		}
		// The lock waits for the writes of queueReaders, so the second search misses no task.
		if _, err := tx.Exec(ctx, "LOCK TABLE reparto.meta IN SHARE ROW EXCLUSIVE MODE"); err != nil {
			return err
		}
		if needs, err = neededByTasks(ctx, tx); err == nil {
			_, err = tx.Exec(ctx, "UPDATE reparto.meta SET reads_from = $1", needs)
		}
		return err
	})
}

func neededByTasks(ctx context.Context, tx pgx.Tx) (int, error) {
	if _, err := tx.Exec(ctx, "SET LOCAL statement_timeout = 0"); err != nil {
		return 0, err
	}
	const newer = "SELECT record FROM reparto.task WHERE record >= $1 UNION ALL SELECT record FROM reparto.outcome WHERE record >= $1"
	rows, _ := tx.Query(ctx, newer, record.NeedsMore()) // rows has the error
	needs := steps[len(steps)-1].readsFrom
	var value []byte
	_, err := pgx.ForEachRow(rows, []any{&value}, func() error {
		needs = max(needs, record.ValueNeeds(value))
		return nil
	})
	return needs, err
}
