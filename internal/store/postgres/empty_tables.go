package postgres

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
)

// The table reparto.meta has one row, with the version of the schema. A test database lacks that row if it was made
// from a schema-only dump, or was truncated. If the database has no tasks either, this file rebuilds the row from
// PostgreSQL's catalog.

// selectShape selects a checksum of the names of Reparto's columns and triggers, which identifies the schema's version;
// see step.shape. While a dump is still being restored, the checksum matches no version, since PostgreSQL creates the
// triggers only after it has loaded the rows. The query lists Reparto's tables by name, since the schema may also have
// tables of the application.
const selectShape = `WITH ours AS (SELECT oid, relname FROM pg_class WHERE relnamespace = 'reparto'::regnamespace
	AND relname IN ('meta', 'journal', 'task', 'outcome', 'setting', 'mail', 'note', 'shelf', 'shelf_change', 'edge'))
SELECT left(encode(sha256(convert_to(string_agg(name, ' ' ORDER BY name COLLATE "C"), 'UTF8')), 'hex'), 8) FROM (
	SELECT relname || '.' || attname FROM ours JOIN pg_attribute ON attrelid = ours.oid
	WHERE attnum > 0 AND NOT attisdropped
	UNION ALL SELECT relname || ':' || tgname FROM ours JOIN pg_trigger ON tgrelid = ours.oid
	JOIN pg_proc p ON p.oid = tgfoid WHERE pronamespace = 'reparto'::regnamespace) parts (name)`

// selectPartial selects two booleans: whether reparto.meta is empty although other tables have rows, and whether a
// subscription of logical replication fills reparto.meta.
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

// versionOfEmpty derives the schema's version from PostgreSQL's catalog, for a database whose reparto.meta has no row.
// It returns an error if the tables match no version, or if replication is filling them. It also returns an error if
// the table task, outcome, setting or journal has rows. Such a database is an incomplete copy, since a complete one
// would have the row of reparto.meta too.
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

// lacksMeta reports whether the table reparto.meta, which must exist, is empty.
func lacksMeta(ctx context.Context, db querier) (lacks bool, err error) {
	err = db.QueryRow(ctx, "SELECT NOT EXISTS (SELECT FROM reparto.meta)").Scan(&lacks)
	return lacks, err
}

// restoreMeta inserts the missing row of reparto.meta if the tables exist but are empty. Otherwise it changes nothing.
func restoreMeta(ctx context.Context, conn *pgx.Conn, cluster string) error {
	has, _, readsFrom, err := version(ctx, conn, cluster)
	if err != nil || has == 0 {
		return err
	}
	lacks, err := lacksMeta(ctx, conn)
	if err != nil || !lacks {
		return err
	}
	// jsonb_populate_record ignores the JSON fields for which this version of the table has no column. The column
	// link_key, a secret for messages between balancers, is left out: ConnectLink fills it on first use.
	const insert = `WITH valid AS (SELECT array_agg('reparto.' || relname) AS names
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid
	WHERE relnamespace = 'reparto'::regnamespace AND indisvalid AND NOT EXISTS (` + missingParts + `)),
has AS (SELECT (names @> $4::text[]) IS TRUE AS needed, names @> $5::text[] AS by_phase FROM valid)
INSERT INTO reparto.meta SELECT m.* FROM has, jsonb_populate_record(NULL::reparto.meta, jsonb_build_object(
	'one', true, 'version', $1::int, 'reads_from', $2::int, 'cluster', $3::text,
	'indexed', needed, 'phased', needed AND by_phase,
	'plain_indexed', false, 'grouped', false, 'manual_indexed', false)) m
ON CONFLICT DO NOTHING`
	_, err = conn.Exec(ctx, insert, has, readsFrom, cluster, indexNames(neededIndexes), indexNames(phaseIndexes))
	return err
}
