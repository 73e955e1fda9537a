package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	// lockPause is the wait before another attempt to get a lock.
	lockPause = time.Second
	// upgradeWait is how long Open waits for the upgrade of tables that it can use as they are.
	upgradeWait = 5 * time.Second
	// smallPartition is the size in bytes up to which a partition is indexed while writes wait.
	smallPartition = 1 << 20
)

// upgrade carries out the missing steps while other balancers work. It holds their writes up
// only briefly, and instead waits for transactions that use the tables, until ctx ends.
// After an interruption it continues with the partitions that are left.
func (v server) upgrade(ctx context.Context, cluster string) (from, to int, err error) {
	conn, err := v.Connect(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if from, _, _, err = version(ctx, conn, cluster); err != nil {
		return 0, 0, err
	}
	if from != 1 {
		return migrate(ctx, conn, cluster, steps)
	}
	for repeats := false; ; {
		if err = v.keyPartitions(ctx, conn, repeats); err == nil {
			from, to, err = migrate(ctx, conn, cluster, steps)
		}
		switch {
		case isCode(err, duplicateKey) && !repeats:
			repeats = true
		case isCode(err, lockTimeout), errors.Is(err, errIndexing):
			select {
			case <-time.After(lockPause):
			case <-ctx.Done():
				return 0, 0, ctx.Err()
			}
		default:
			return from, to, err
		}
	}
}

// upgradeAside upgrades the tables on a connection of its own. It returns when that is done
// or after upgradeWait; the upgrade then goes on until the Store is closed.
func (s *Store) upgradeAside(ctx context.Context) {
	done := make(chan struct{})
	s.work.Go(func() {
		defer close(done)
		from, to, err := s.upgrade(s.life, s.o.Cluster)
		switch {
		case s.life.Err() != nil:
		case err != nil:
			s.o.Log.Warn(`the tables were not changed, and the balancer uses them as they are; run "client store migrate"`, "error", s.explain(s.life, "change the tables", err))
		case from < to:
			s.o.Log.Info("the tables were changed", "database", s.Database, "from_version", from, "to_version", to)
		}
	})
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(upgradeWait):
		s.o.Log.Info("the tables are being changed, which waits for open transactions; the balancer uses them meanwhile", "database", s.Database)
	}
}

// keyPartitions gives each large partition the key of schema/2.sql, which then only has to
// attach it. With repeats, it first deletes the rows that the key would refuse.
func (v server) keyPartitions(ctx context.Context, conn *pgx.Conn, repeats bool) error {
	if repeats {
		all, err := unkeyed(ctx, conn, 0)
		if err != nil {
			return err
		}
		for _, partition := range all {
			if err := deleteRepeats(ctx, conn, partition); err != nil {
				return err
			}
		}
	}
	for checked := false; ; checked = true {
		large, err := unkeyed(ctx, conn, smallPartition) // others grow meanwhile
		if err != nil || len(large) == 0 {
			return err
		}
		if !checked { // addKey changes its session
			if err := v.CheckSessions(ctx, conn); err != nil {
				return err
			}
		}
		if err := addKey(ctx, conn, large[0]); err != nil {
			return err
		}
	}
}

// unkeyed returns the partitions that have no key and at least size bytes.
func unkeyed(ctx context.Context, conn *pgx.Conn, size int) ([]string, error) {
	rows, err := conn.Query(ctx, `SELECT c.relname::text FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
WHERE i.inhparent = 'reparto.outcome'::regclass AND pg_relation_size(c.oid) >= $1
AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p') ORDER BY 1`, size)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// addKey builds the index of a partition's key without blocking writes, and makes it the key.
func addKey(ctx context.Context, conn *pgx.Conn, partition string) error {
	// A session that waited for this lock would hold a snapshot, for which the index of the
	// lock's holder waits in turn.
	var locked bool
	if err := conn.QueryRow(ctx, "SELECT pg_try_advisory_lock($1, 0)", lockIndexes).Scan(&locked); err != nil {
		return err
	}
	if !locked {
		return errIndexing
	}
	defer func() { _, _ = conn.Exec(ctx, "SELECT pg_advisory_unlock($1, 0)", lockIndexes) }() // or the connection has failed
	table, index := pgx.Identifier{partition}.Sanitize(), pgx.Identifier{partition + "_pkey"}.Sanitize()
	var built, isKey bool
	err := conn.QueryRow(ctx, "SELECT indisvalid, indisprimary FROM pg_index WHERE indexrelid = to_regclass($1)", "reparto."+index).Scan(&built, &isKey)
	if isKey || err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	if !built {
		for _, sql := range []string{
			"SET statement_timeout = 0", "SET lock_timeout = 0",
			"DROP INDEX CONCURRENTLY IF EXISTS reparto." + index, // of an interrupted attempt
			fmt.Sprintf("CREATE UNIQUE INDEX CONCURRENTLY %s ON reparto.%s (id, drop_on, forget_at)", index, table),
		} {
			if _, err := conn.Exec(ctx, sql); err != nil {
				return err
			}
		}
	}
	_, err = conn.Exec(ctx, fmt.Sprintf("SET LOCAL lock_timeout = 200; ALTER TABLE reparto.%s ADD PRIMARY KEY USING INDEX %s", table, index))
	return err
}

var errIndexing = errors.New("another session is indexing the outcomes")

// deleteRepeats keeps one of several rows that have the same key. They are the same outcome:
// a change of an outcome is written to all rows with its ID.
func deleteRepeats(ctx context.Context, conn *pgx.Conn, partition string) error {
	table := pgx.Identifier{"reparto", partition}.Sanitize()
	var repeats string
	err := conn.QueryRow(ctx, `SELECT coalesce(array_agg(ctid), '{}')::text FROM (
	SELECT ctid, row_number() OVER (PARTITION BY id, drop_on, forget_at) AS n FROM `+table+`) r WHERE n > 1`).Scan(&repeats)
	if err != nil || repeats == "{}" {
		return err
	}
	// A publication allows no deletion without a replica identity.
	_, err = conn.Exec(ctx, fmt.Sprintf(`SET LOCAL lock_timeout = 200;
ALTER TABLE %[1]s REPLICA IDENTITY FULL;
DELETE FROM %[1]s a WHERE ctid = ANY('%[2]s') AND EXISTS (
	SELECT FROM %[1]s b WHERE (b.id, b.drop_on, b.forget_at) = (a.id, a.drop_on, a.forget_at) AND b.ctid <> ALL('%[2]s'));
ALTER TABLE %[1]s REPLICA IDENTITY DEFAULT`, table, repeats))
	return err
}
