package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

const selectPreviews = `SELECT id, substr(payload, 1, $2) FROM reparto.task WHERE id = ANY($1::text[])
UNION ALL SELECT id, substr(payload, 1, $2) FROM reparto.outcome WHERE id = ANY($1::text[])`

// Previews returns the task.Preview of each stored task among ids.
func (s *Store) Previews(ctx context.Context, ids []string) (map[string][]byte, error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	found := make(map[string][]byte, len(ids))
	err = retryBroken(ctx, s.reads, func() error {
		rows, _ := s.reads.Query(ctx, selectPreviews, stringArray(ids), task.PreviewBytes) // rows has the error
		var id string
		var preview []byte
		_, err := pgx.ForEachRow(rows, []any{&id, &preview}, func() error { found[id] = preview; return nil })
		return err
	})
	return found, s.explain(ctx, "read previews", err)
}
