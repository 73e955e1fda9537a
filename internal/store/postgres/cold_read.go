package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// warmOfJournal replaces "journal = $1" in a statement that loads a journal.
const warmOfJournal = "journal + 0 = $1 AND wake IS NULL"

// Each statement selects the number of its range, these columns, and whether the row is Cut.
// $1 are the journals.
const (
	coldColumns = `t.id, t.journal, t.record, t.messages, t.shelf, coalesce(t.place, 0), t.wake, t.bytes`

	// A range is between these two, which cut it at $2 bytes.
	beginRange = `SELECT ` + coldColumns + `, number > 1 AND total >= $2 FROM (
SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS number, ` + runningSize + ` FROM (SELECT *`
	endRange = `) t) t WHERE number <= 2 OR total - size < $2`

	selectShelves = `SELECT q.n - 1, t.* FROM unnest($3::bytea[], $4::bigint[], $5::bigint[], $6::text[], $7::int[]) WITH ORDINALITY q (shelf, place, seq, id, most, n),
unnest($1::int[]) j (journal), LATERAL (` + beginRange + ` FROM reparto.task t
	WHERE t.journal + 0 = j.journal AND t.shelf = q.shelf AND t.place IS NOT NULL AND (t.place, t.seq, t.id COLLATE "POSIX") >= (q.place, q.seq, q.id)
	ORDER BY t.place, t.seq, t.id COLLATE "POSIX" LIMIT q.most` + endRange + `) t`

	selectByWake = `SELECT 0::bigint, t.* FROM unnest($1::int[]) j (journal), LATERAL (` + beginRange + ` FROM reparto.task t
	WHERE t.journal + 0 = j.journal AND t.wake IS NOT NULL AND (t.wake, t.seq, t.id COLLATE "POSIX") >= ($3::bigint, $4::bigint, $5::text)
	ORDER BY t.wake, t.seq, t.id COLLATE "POSIX" LIMIT $6` + endRange + `) t`

	selectColdByID = `SELECT 0::bigint, ` + coldColumns + `, false FROM reparto.task t WHERE t.id = ANY($2::text[]) AND t.shelf IS NOT NULL AND t.journal + 0 = ANY($1::int[])`
)

// readCold answers a query about the journals in one round trip.
func (s *Store) readCold(ctx context.Context, journals []int32, q *task.ColdQuery) (*task.ColdPages, error) {
	var b pgx.Batch
	shelves, others := make([][]task.ColdRecord, len(q.Shelves)), make([][]task.ColdRecord, 2)
	if len(q.Shelves) > 0 {
		var names, places, seqs, ids, limits array
		for i, want := range q.Shelves {
			names.AddBytes(record.AppendShelf(nil, want.Shelf))
			places.AddInt64(want.From.At)
			seqs.AddInt64(int64(want.From.Seq))
			ids.AddString(want.From.ID)
			limits.AddInt32(int32(want.Limit))
			shelves[i] = make([]task.ColdRecord, 0, want.Limit)
		}
		b.Queue(selectShelves, journals, q.RangeBytes(), &names, &places, &seqs, &ids, &limits).Query(s.intoPages(shelves))
	}
	if want := q.ByWake; want.Limit > 0 {
		b.Queue(selectByWake, journals, q.RangeBytes(), want.From.At, int64(want.From.Seq), want.From.ID, want.Limit).Query(s.intoPages(others[:1]))
	}
	if len(q.IDs) > 0 {
		b.Queue(selectColdByID, journals, stringArray(q.IDs)).Query(s.intoPages(others[1:]))
	}
	if err := s.reads.SendBatch(ctx, &b).Close(); err != nil {
		return nil, err
	}
	if err := s.salvageCold(ctx, slices.Concat(shelves, others)...); err != nil {
		return nil, err
	}
	for i, want := range q.Shelves {
		shelves[i] = merged(shelves[i], want.Limit, (*task.ColdRecord).OnShelf)
	}
	return &task.ColdPages{Shelves: shelves, ByWake: merged(others[0], q.ByWake.Limit, (*task.ColdRecord).ByWake), ByID: others[1]}, nil
}

// intoPages returns a function that appends the rows to the pages of their ranges.
func (s *Store) intoPages(pages [][]task.ColdRecord) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		var d record.Decoder
		var n int
		var w row
		var shelf pgtype.DriverBytes
		var r task.ColdRecord
		_, err := pgx.ForEachRow(rows, []any{&n, &w.id, &w.journal, &w.record, &w.messages, &shelf, &r.Cold.At, &r.Cold.Wake, &r.Cold.Bytes, &r.Cut}, func() (err error) {
			r.Record, err = w.task(s, &d, record.All)
			var damage error
			if r.Cold.Shelf, damage = d.Shelf(shelf); damage != nil {
				r.Damage = damage
			}
			pages[n] = append(pages[n], r)
			return err
		})
		return err
	}
}

// merged returns the first tasks of the pages of several journals.
func merged(page []task.ColdRecord, limit int, place func(*task.ColdRecord) task.Place) []task.ColdRecord {
	for i := 1; i < len(page); i++ {
		if place(&page[i-1]).Compare(place(&page[i])) > 0 {
			slices.SortFunc(page, func(a, b task.ColdRecord) int { return place(&a).Compare(place(&b)) })
			break
		}
	}
	for i := range page {
		if page[i].Cut {
			limit = min(limit, i+1)
		}
	}
	return page[:min(len(page), limit)]
}

// readContents returns the payloads and metadata of unfinished tasks, up to about maxBytes. It leaves out
// those with damaged metadata. It works with tables of any version.
func readContents(ctx context.Context, db *pgxpool.Pool, ids []string, maxBytes int) (found []task.Content, err error) {
	rows, err := db.Query(ctx, "SELECT id, payload, metadata FROM reparto.task WHERE id = ANY($1::text[])", stringArray(ids))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var d record.Decoder
	for maxBytes > 0 && rows.Next() {
		var c task.Content
		var metadata pgtype.DriverBytes
		if err = rows.Scan(&c.ID, &c.Payload, &metadata); err != nil {
			return nil, err
		}
		if len(metadata) > 0 {
			c.Metadata, err = d.Metadata(metadata)
		}
		if err == nil {
			found, maxBytes = append(found, c), maxBytes-c.Bytes()
		}
	}
	return found, rows.Err()
}
