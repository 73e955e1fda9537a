package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// taskIndexes are the indexes of reparto.task that the steps create only if the table is small.
var taskIndexes = []struct{ name, definition string }{
	{"task_by_enqueued", `(enqueued, id COLLATE "POSIX")`},
	{"task_warm", `((journal + 0), id COLLATE "POSIX") WHERE wake IS NULL`},
	{"task_by_shelf", `((journal + 0), shelf, place, seq, id COLLATE "POSIX") WHERE place IS NOT NULL`},
	{"task_by_wake", `((journal + 0), wake, seq, id COLLATE "POSIX") WHERE wake IS NOT NULL`},
	{"task_by_state", `(state, function COLLATE "C", (id || ''))`},
	{"task_by_state_enqueued", `((state + 0), function COLLATE "POSIX", (enqueued + 0), id COLLATE "POSIX")`},
	{"task_by_key", `(reparto.record_key(record), (enqueued - 0), id COLLATE "POSIX") WHERE record >= '\x06'`},
	{"task_by_owner", `(owner, (enqueued - 0), id COLLATE "POSIX") WHERE owner <> ''`},
	{"task_manual", `((enqueued * 1), id COLLATE "POSIX") WHERE ` + isManual},
}

// isManual is the condition of the indexes of manual tasks. Tables of any version can check mayBeManual.
const (
	mayBeManual = `record >= '\x08' AND position('\x8300' IN record) > 0`
	isManual    = mayBeManual + " AND reparto.record_has_tag(record, 131)"
)

// missingParts selects each index of the outcomes with each partition that lacks it.
const missingParts = `SELECT x.indexrelid::regclass::text, replace(index.relname, 'outcome', part.relname), part.oid::regclass::text, pg_get_indexdef(index.oid)
FROM pg_index x JOIN pg_class index ON index.oid = x.indexrelid JOIN pg_inherits p ON p.inhparent = x.indrelid JOIN pg_class part ON part.oid = p.inhrelid
WHERE x.indrelid = 'reparto.outcome'::regclass AND index.relname LIKE 'outcome\_by\_%'
AND NOT EXISTS (SELECT FROM pg_inherits i JOIN pg_index c ON c.indexrelid = i.inhrelid WHERE i.inhparent = x.indexrelid AND c.indrelid = part.oid)`

const withoutTime = "SELECT id FROM reparto.task WHERE enqueued IS NULL"

// tables has the version of the tables, and whether they have all indexes of versions 3, 5 and 6.
type tables struct {
	version                         int
	indexed, grouped, manualIndexed bool
}

func (t tables) complete() bool { return t.indexed && t.grouped && t.manualIndexed }

func readTables(ctx context.Context, db querier) (t tables, err error) {
	const meta = `SELECT version, to_jsonb(m) @> '{"indexed": true}', to_jsonb(m) @> '{"grouped": true}', to_jsonb(m) @> '{"manual_indexed": true}' FROM reparto.meta m`
	err = db.QueryRow(ctx, meta).Scan(&t.version, &t.indexed, &t.grouped, &t.manualIndexed)
	return t, err
}

// errAgain means that the call must be repeated: another session builds an index, or has locked rows.
var errAgain = errors.New("the indexes are not complete yet")

// buildIndexes adds what is missing of the indexes, without blocking writes for more than a moment. It waits
// for transactions that are open. After an error, another call continues with the rest. It calls
// checkSession before it changes the settings of the session.
func buildIndexes(ctx context.Context, conn *pgx.Conn, checkSession func() error) error {
	if t, err := readTables(ctx, conn); t.complete() || err != nil {
		return err
	}
	if err := checkSession(); err != nil {
		return err
	}
	return whileIndexing(ctx, conn, func() error { return addIndexes(ctx, conn) })
}

func addIndexes(ctx context.Context, conn *pgx.Conn) error {
	// A scan that can't be avoided then looks so costly that the server would compile it, for a second.
	if _, err := conn.Exec(ctx, "SET statement_timeout = 0; SET lock_timeout = 0; SET enable_seqscan = off; SET jit = off"); err != nil {
		return err
	}
	for _, x := range taskIndexes {
		if err := createIndex(ctx, conn, x.name, "reparto.task "+x.definition); err != nil {
			return err
		}
	}
	if err := setTimes(ctx, conn); err != nil {
		return err
	}
	rows, err := conn.Query(ctx, missingParts)
	if err != nil {
		return err
	}
	parts, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Parent, Name, Table, Definition string }])
	if err != nil {
		return err
	}
	for _, p := range parts {
		_, using, _ := strings.Cut(p.Definition, " USING ")
		if err := createIndex(ctx, conn, p.Name, p.Table+" USING "+using); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, fmt.Sprintf("SET LOCAL lock_timeout = 200; ALTER INDEX %s ATTACH PARTITION reparto.%s", p.Parent, p.Name)); err != nil {
			return err
		}
	}
	tag, err := conn.Exec(ctx, "UPDATE reparto.meta SET indexed = true, grouped = true, manual_indexed = true WHERE NOT EXISTS ("+missingParts+") AND NOT EXISTS ("+withoutTime+")")
	if err == nil && tag.RowsAffected() == 0 {
		return errAgain
	}
	return err
}

// createIndex builds an index unless it is there. It replaces what an interrupted attempt has left.
func createIndex(ctx context.Context, conn *pgx.Conn, name, on string) error {
	var built bool
	err := conn.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass($1) AND indisvalid)", "reparto."+name).Scan(&built)
	if built || err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS reparto."+name); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, "CREATE INDEX CONCURRENTLY "+name+" ON "+on)
	return err
}

// setTimes fills the column for the tasks that were there before it. It waits for no row, so it
// can't deadlock with a write.
func setTimes(ctx context.Context, conn *pgx.Conn) error {
	for {
		tag, err := conn.Exec(ctx, `UPDATE reparto.task SET enqueued = reparto.record_time(record, false)
WHERE id = ANY(ARRAY(`+withoutTime+` LIMIT 500 FOR UPDATE SKIP LOCKED))`)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
	}
}
