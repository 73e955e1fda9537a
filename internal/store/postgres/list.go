package postgres

import (
	"context"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// Limits of the number of tasks that one List reads if it filters. It takes some
// milliseconds. The server filters by columns; for the other filters, each record must be
// transferred and decoded.
const (
	maxLooks    = 5000
	maxDecoding = 1000
)

// List returns a page of records in descending order of their IDs, without payloads,
// metadata, results and attempts. next continues the list as Query.Before, and is empty at
// the end. List reads at most 5,000 tasks, so a page may be short.
func (s *Store) List(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, "", err
	}
	defer end()
	limit := max(q.Limit, 1)
	looks, found := limit, limit
	decoding := q.Worker != "" || q.Reason != "" || len(q.Metadata) > 0 || !q.EnqueuedFrom.IsZero() || !q.EnqueuedBefore.IsZero()
	switch {
	case decoding:
		looks = maxDecoding
		found = looks
	case q.State != task.None || q.Function != "" || q.Owner != "":
		looks = max(limit, maxLooks)
	}
	before := q.End()
	if before == "" {
		before = "~" // above all IDs
	}
	want := record.Listed
	if q.Worker != "" {
		want = record.All
	}
	var read int
	var lowest *string // ID of those read
	page, err = s.query(ctx, nil, want,
		func(w *row) []any {
			return []any{&w.id, &w.journal, &w.record, &w.messages, &w.metadata, &read, &lowest}
		},
		listStatement(&q), before, looks, int16(q.State), q.Function, []byte(q.Owner), found, q.Prefix)
	if err != nil {
		return nil, "", s.explain(ctx, "list tasks", err)
	}
	if decoding {
		page = slices.DeleteFunc(page, func(r task.Record) bool { return !q.Matches(&r) || !q.MatchesMetadata(r.Metadata) })
		for i := range page {
			r := &page[i]
			r.Attempts, r.Metadata, r.PayloadBytes, r.CountedLost = nil, nil, 0, r.LostAttempts
		}
	}
	if len(page) >= limit {
		return page[:limit], page[limit-1].ID, nil
	}
	if read == looks && lowest != nil {
		return page, *lowest, nil
	}
	return page, "", nil
}

// listStatement returns the statement for List. Each table is limited by itself, so that
// the server reads only the last rows.
func listStatement(q *task.Query) string {
	messages, metadata := "NULL::bytea AS messages", "NULL::bytea AS metadata"
	if q.Worker != "" {
		messages = "messages" // which attempts can't be decoded without
	}
	if len(q.Metadata) > 0 {
		metadata = "metadata"
	}
	columns := "(SELECT id, journal, state, function, owner, record, " + messages + ", " + metadata + " FROM reparto."
	const last = " WHERE id < $1 AND id >= $7 ORDER BY id DESC LIMIT $2)"
	unfinished, finished := columns+"task"+last, columns+"outcome"+last
	tables := unfinished + " UNION ALL " + finished
	switch {
	case q.State.Terminal():
		tables = finished
	case q.State != task.None:
		tables = unfinished
	}
	return `WITH looked AS MATERIALIZED (SELECT * FROM (` + tables + `) t ORDER BY id DESC LIMIT $2),
	found AS (SELECT * FROM looked WHERE ($3 = 0 OR state = $3) AND ($4 = '' OR function = $4) AND ($5::bytea = '' OR owner = $5) ORDER BY id DESC LIMIT $6)
SELECT coalesce(f.id, ''), coalesce(f.journal, 0), f.record, f.messages, f.metadata, l.count, l.min
FROM (SELECT count(*), min(id) FROM looked) l LEFT JOIN found f ON true -- one row without a record if none is found
ORDER BY f.id DESC`
}
