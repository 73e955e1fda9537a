package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
)

// A test database from a dump of the schema, or after TRUNCATE, lacks the row of reparto.meta. If it has no tasks
// either, that row can be derived from the catalog.

// selectShape selects a checksum of the names of the columns and triggers; see step.shape. A restore creates triggers
// after the rows, so an unfinished one has no known shape. The schema may also have tables of an application.
const selectShape = `WITH ours AS (SELECT oid, relname FROM pg_class WHERE relnamespace = 'reparto'::regnamespace
	AND relname IN ('meta', 'journal', 'task', 'outcome', 'setting', 'mail', 'note', 'shelf', 'shelf_change', 'edge'))
SELECT left(encode(sha256(convert_to(string_agg(name, ' ' ORDER BY name COLLATE "C"), 'UTF8')), 'hex'), 8) FROM (
	SELECT relname || '.' || attname FROM ours JOIN pg_attribute ON attrelid = ours.oid
	WHERE attnum > 0 AND NOT attisdropped
	UNION ALL SELECT relname || ':' || tgname FROM ours JOIN pg_trigger ON tgrelid = ours.oid
	JOIN pg_proc p ON p.oid = tgfoid WHERE pronamespace = 'reparto'::regnamespace) parts (name)`

// selectPartial selects whether other rows exist without that of meta, and whether logical replication brings it.
const selectPartial = `SELECT NOT EXISTS (SELECT FROM reparto.meta) AND (
		EXISTS (SELECT FROM reparto.task) OR EXISTS (SELECT FROM reparto.outcome)
		OR EXISTS (SELECT FROM reparto.setting) OR EXISTS (SELECT FROM reparto.journal)),
	EXISTS (SELECT FROM pg_subscription_rel WHERE srrelid = 'reparto.meta'::regclass)`

const restoreOrDrop = `restore a whole dump, or discard all of that schema with "DROP SCHEMA reparto CASCADE" ` +
	"and create the tables again"

var (
	errUnknownShape = errors.New("the table reparto.meta is empty, and the tables match no version that this " +
		"balancer can recognize: " + restoreOrDrop)
	errPartialRows = errors.New("the table reparto.meta is empty, but other tables have rows, as after a partial " +
		"restore or TRUNCATE: " + restoreOrDrop)
	errSubscriber = errors.New("the table reparto.meta is empty, and a subscription fills it: " +
		"wait until logical replication has copied all tables")
)

// versionOfEmpty returns the version of tables whose meta has no row, if they are empty and it is certain.
func versionOfEmpty(ctx context.Context, db querier) (int, error) {
	var shape string
	if err := db.QueryRow(ctx, selectShape).Scan(&shape); err != nil {
		return 0, err
	}
	index := slices.IndexFunc(steps, func(s step) bool { return s.shape == shape })
	if index < 0 {
		return 0, errUnknownShape
	}
	var partial, subscribes bool
	err := db.QueryRow(ctx, selectPartial).Scan(&partial, &subscribes)
	switch {
	case err != nil:
		return 0, err
	case subscribes:
		return 0, errSubscriber
	case partial:
		return 0, errPartialRows
	}
	return index + 1, nil
}

// lacksMeta reports whether tables that exist have no row in reparto.meta.
func lacksMeta(ctx context.Context, db querier) (lacks bool, err error) {
	err = db.QueryRow(ctx, "SELECT NOT EXISTS (SELECT FROM reparto.meta)").Scan(&lacks)
	return lacks, err
}

// restoreMeta gives empty tables their row of reparto.meta. It changes no other database.
func restoreMeta(ctx context.Context, conn *pgx.Conn, cluster string) error {
	has, _, readsFrom, err := version(ctx, conn, cluster)
	if err != nil || has == 0 {
		return err
	}
	lacks, err := lacksMeta(ctx, conn)
	if err != nil || !lacks {
		return err
	}
	// The keys of later versions are ignored. ConnectLink creates the link's key.
	const insert = `WITH valid AS (SELECT array_agg('reparto.' || relname) AS names
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE relnamespace = 'reparto'::regnamespace AND indisvalid AND NOT EXISTS (` + missingParts + `)),
has AS (SELECT (names @> $4::text[]) IS TRUE AS needed,
	names @> $5::text[] AS by_state, names @> $6::text[] AS by_phase, names @> $7::text[] AS for_older FROM valid)
INSERT INTO reparto.meta SELECT m.* FROM has, jsonb_populate_record(NULL::reparto.meta, jsonb_build_object(
	'one', true, 'version', $1::int, 'reads_from', $2::int, 'cluster', $3::text,
	'indexed', needed, 'plain_indexed', needed AND by_state, 'phased', needed AND by_phase,
	'grouped', needed AND for_older, 'manual_indexed', needed AND for_older)) m
ON CONFLICT DO NOTHING`
	_, err = conn.Exec(ctx, insert, has, readsFrom, cluster,
		indexNames(neededIndexes), indexNames(stateIndexes), indexNames(phaseIndexes), indexNames(indexesForOlder))
	return err
}
