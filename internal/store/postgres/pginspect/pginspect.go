// Package pginspect reads what a check of a database needs to know about its server.
package pginspect

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/internal/core/task"
)

// Inspection describes a database as the balancers would use it.
type Inspection struct {
	// Version is the server's, such as "15.14".
	Version, Database, User string
	// Sessions is not nil if balancers can't use the connections: the server is too old, or
	// a pooler is in between that gives each transaction another one.
	Sessions error
	// ReadOnly means that this is a standby, or that the server accepts no changes.
	ReadOnly bool
	// Settings has fsync, full_page_writes, synchronous_commit and autovacuum.
	Settings map[string]string
	// Connections of all clients, and how many the server allows.
	Connections, MaxConnections int
	// Oldest describes the transaction that has kept vacuum from removing rows for the
	// longest time, OldestAge. Empty: none.
	Oldest    string
	OldestAge time.Duration
	// Neon means that Neon's storage service makes commits durable, and not the server's disk.
	Neon bool
	// SeesAll means that the transactions of all users were examined.
	SeesAll bool
	// Tables is not nil if balancers can't use the tables. Their version is HasTables,
	// which is 0 if there are none, and balancers need NeedsTables. MayCreate means that
	// the user may create them.
	Tables                 error
	HasTables, NeedsTables int
	MayCreate              bool
	// Journals of the balancers that use the database.
	Journals []task.JournalInfo
}

const inspect = `SELECT current_setting('server_version'), current_database()::text, current_user::text,
	pg_is_in_recovery() OR current_setting('transaction_read_only')::bool,
	(SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'), current_setting('max_connections')::int,
	nullif(current_setting('neon.timeline_id', true), '') IS NOT NULL,
	pg_has_role('pg_read_all_stats', 'usage'), has_database_privilege(current_database(), 'create')`

const oldest = `SELECT what, extract(epoch FROM age)::float8 FROM (
	SELECT format('session %s of the user %s (%s, %s)', pid, usename, coalesce(nullif(application_name, ''), 'without a name'), state), now() - xact_start
	FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND (backend_xmin IS NOT NULL OR backend_xid IS NOT NULL)
	UNION ALL SELECT format('prepared transaction %L', gid), now() - prepared FROM pg_prepared_xacts WHERE database = current_database()
) t (what, age) WHERE age IS NOT NULL ORDER BY age DESC LIMIT 1`

// ReadServer sets all fields except those about sessions, tables and journals.
func (i *Inspection) ReadServer(ctx context.Context, conn *pgx.Conn) error {
	row := conn.QueryRow(ctx, inspect)
	if err := row.Scan(&i.Version, &i.Database, &i.User, &i.ReadOnly, &i.Connections, &i.MaxConnections, &i.Neon, &i.SeesAll, &i.MayCreate); err != nil {
		return err
	}
	rows, err := conn.Query(ctx, "SELECT name, setting FROM pg_settings WHERE name IN ('fsync', 'full_page_writes', 'synchronous_commit', 'autovacuum')")
	if err != nil {
		return err
	}
	var name, setting string
	if _, err := pgx.ForEachRow(rows, []any{&name, &setting}, func() error { i.Settings[name] = setting; return nil }); err != nil {
		return err
	}
	var age float64
	if err := conn.QueryRow(ctx, oldest).Scan(&i.Oldest, &age); err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return err
	}
	i.OldestAge = time.Duration(age * float64(time.Second))
	return nil
}
