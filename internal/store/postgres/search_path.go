package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/jackc/pgx/v5"
)

// selectOwnSearchPath detects a custom search_path, with which a user may be trying to give each tenant or test its own
// schema. It returns the search_path if two conditions hold: the connection or the role has set the path, and the path
// begins with a schema other than "$user" or public.
const selectOwnSearchPath = `SELECT setting FROM pg_settings WHERE name = 'search_path'
AND source IN ('client', 'session', 'user', 'database user')
AND btrim(split_part(setting, ',', 1), ' "') NOT IN ('', '$user', 'public')`

// warnOfSearchPath warns if the connection has a custom search_path. Users set one to separate tenants or tests, but
// that does not separate jobs, since Reparto's tables are always in the schema reparto.
func warnOfSearchPath(ctx context.Context, db querier, log *slog.Logger) error {
	paths, err := selectStrings(ctx, db, selectOwnSearchPath)
	for _, path := range paths {
		log.WarnContext(ctx, "the search_path does not separate jobs: all copies of an application on this database "+
			"share the schema reparto, and run each other's jobs; to separate them, give each copy its own database",
			"search_path", path)
	}
	return err
}

// ErrOtherSearchPath means that a running balancer has another first schema in its search_path; see
// Options.OneSearchPath.
var ErrOtherSearchPath = errors.New("a running replica on this database has another first schema in its search_path")

// selectFirstSchema reads the setting's text, since the application may create that schema later. The default path
// counts as public.
const selectFirstSchema = `SELECT CASE WHEN name IN ('', '$user') THEN 'public' ELSE name END
FROM btrim(split_part(current_setting('search_path'), ',', 1)) first,
LATERAL (SELECT CASE WHEN first LIKE '"%' THEN btrim(first, '"') ELSE lower(first) END) unquoted (name)`

// lockSchema shows the session's first schema to other balancers, for as long as it is connected.
func lockSchema(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, "SELECT pg_advisory_lock_shared($1, hashtext(("+selectFirstSchema+")))", lockSearchPath)
	return err
}

// checkSchemas fails if another session has locked a different schema than this one. Of two balancers that start
// together, at least one sees the other.
func checkSchemas(ctx context.Context, session querier) error {
	const look = `SELECT (` + selectFirstSchema + `), count(DISTINCT objid) FROM pg_locks
WHERE locktype = 'advisory' AND objsubid = 2 AND classid = $1::bigint::oid
AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`
	var own string
	var schemas int
	if err := session.QueryRow(ctx, look, int64(lockSearchPath)).Scan(&own, &schemas); err != nil || schemas <= 1 {
		return err
	}
	return fmt.Errorf("%w than %q, and the two would run each other's jobs", ErrOtherSearchPath, own)
}
