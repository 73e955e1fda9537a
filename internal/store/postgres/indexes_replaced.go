package postgres

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
)

// replacedIndexes are created by released steps, which can't change. They would slow down each write.
var replacedIndexes = []string{
	"reparto.task_journal", "reparto.task_by_key", "reparto.task_manual",
	"reparto.task_by_state", "reparto.task_by_state_enqueued",
}

// dropReplaced drops them beside the writes. All other indexes must be complete.
func dropReplaced(ctx context.Context, conn *pgx.Conn) error {
	for _, name := range replacedIndexes {
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS "+name); err != nil {
			return err
		}
	}
	return nil
}

// replaceIndexesAtOnce returns the statements for tables that their transaction has just created.
func replaceIndexesAtOnce() string {
	return addPhasesAtOnce() + "DROP INDEX " + strings.Join(replacedIndexes, ", ") + ";"
}
