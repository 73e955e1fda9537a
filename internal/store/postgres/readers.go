package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// meta.reads_from is the earliest record.Generation that can use the tables and read all tasks in
// them. Every release compares it with its own at the start.

const raiseReaders = "UPDATE reparto.meta SET reads_from = $1 WHERE reads_from < $1"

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
		t.batch.Queue(raiseReaders, needs)
	}
}

// surveyReaders sets meta.reads_from to what the stored tasks need, which may be less than before.
// It reads all tasks, and holds no lock meanwhile.
func (u *upgrade) surveyReaders(ctx context.Context) error {
	return u.connected(ctx, func(conn *pgx.Conn) error {
		var noted, has int
		if err := conn.QueryRow(ctx, "SELECT reads_from, version FROM reparto.meta").Scan(&noted, &has); err != nil || noted > record.Generation || has > len(steps) {
			return err // only a newer balancer knows what its tables need
		}
		needs, err := neededByTasks(ctx, conn)
		if err != nil {
			return err
		}
		if needs < noted {
			if needs, err = u.lowerReaders(ctx, conn, noted, needs); err != nil {
				u.restoreReaders(ctx, noted)
				return err
			}
		}
		_, err = conn.Exec(ctx, raiseReaders, needs)
		return err
	})
}

// lowerReaders lowers meta.reads_from from noted to needs. It returns what the tasks need afterwards, which
// is more if such a task was stored during the first search.
func (u *upgrade) lowerReaders(ctx context.Context, conn *pgx.Conn, noted, needs int) (int, error) {
	// The lock waits for the writes that have seen the old value, so the second search misses no task.
	err := u.retry(ctx, func() error {
		_, err := conn.Exec(ctx, fmt.Sprintf(`SET LOCAL lock_timeout = 200; LOCK TABLE reparto.meta IN SHARE ROW EXCLUSIVE MODE;
UPDATE reparto.meta SET reads_from = %d WHERE reads_from = %d`, needs, noted))
		return err
	})
	if err != nil {
		return 0, err
	}
	return neededByTasks(ctx, conn)
}

// restoreReaders tries to undo an unfinished lowerReaders, also after ctx has ended.
func (u *upgrade) restoreReaders(ctx context.Context, noted int) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), upgradeWait)
	defer cancel()
	_ = u.connected(ctx, func(conn *pgx.Conn) error { // the caller has an error already
		_, err := conn.Exec(ctx, raiseReaders, noted)
		return err
	})
}

func neededByTasks(ctx context.Context, conn *pgx.Conn) (int, error) {
	needs := steps[len(steps)-1].readsFrom
	err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, liftLimits(true)); err != nil {
			return err
		}
		const newer = "SELECT record FROM reparto.task WHERE record >= $1 UNION ALL SELECT record FROM reparto.outcome WHERE record >= $1"
		rows, _ := tx.Query(ctx, newer, record.NeedsMore()) // rows has the error
		var value []byte
		_, err := pgx.ForEachRow(rows, []any{&value}, func() error {
			needs = max(needs, record.ValueNeeds(value))
			return nil
		})
		return err
	})
	return needs, err
}
