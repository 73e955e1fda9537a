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

// clearReplaced clears the flags by which 0.11.0 knows that the tables have replacedIndexes.
const clearReplaced = "UPDATE reparto.meta SET grouped = false, manual_indexed = false, plain_indexed = false"

// dropReplaced drops them beside the writes. All other indexes must be complete.
func dropReplaced(ctx context.Context, conn *pgx.Conn) error {
	if _, err := conn.Exec(ctx, clearReplaced); err != nil {
		return err
	}
	for _, name := range replacedIndexes {
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS "+name); err != nil {
			return err
		}
	}
	return nil
}

// replaceIndexesAtOnce returns the statements for tables that their transaction has just created.
func replaceIndexesAtOnce() string {
	return addPhasesAtOnce() + clearReplaced + "; DROP INDEX " + strings.Join(replacedIndexes, ", ") + ";"
}
