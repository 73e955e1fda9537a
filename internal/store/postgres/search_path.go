package postgres

import (
	"context"
	"log/slog"
)

// selectOwnSearchPath selects a search_path that another copy of the application may not share: it comes from the
// connection or the role, and does not begin like the default.
const selectOwnSearchPath = `SELECT setting FROM pg_settings WHERE name = 'search_path'
AND source IN ('client', 'session', 'user', 'database user')
AND btrim(split_part(setting, ',', 1), ' "') NOT IN ('', '$user', 'public')`

// warnOfSearchPath warns those who separate tenants or tests by schema, since the tables' schema is fixed.
func warnOfSearchPath(ctx context.Context, db querier, log *slog.Logger) error {
	paths, err := selectStrings(ctx, db, selectOwnSearchPath)
	for _, path := range paths {
		log.WarnContext(ctx, "the search_path does not separate jobs: all copies of an application on this database "+
			"share the schema reparto, and run each other's jobs; to separate them, give each copy its own database",
			"search_path", path)
	}
	return err
}
