package main

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit/servers"
)

// startPostgres starts a server that syncs each commit, as PostgreSQL does by default. It may
// return the server together with an error.
func startPostgres(ctx context.Context) (*servers.Postgres, error) {
	server, err := servers.StartPostgres()
	if err != nil {
		return nil, err
	}
	conn, err := pgx.Connect(ctx, server.URL("postgres"))
	if err != nil {
		return server, err
	}
	_, set := conn.Exec(ctx, "ALTER SYSTEM SET fsync = on")
	_, reloaded := conn.Exec(ctx, "SELECT pg_reload_conf()")
	return server, errors.Join(set, reloaded, conn.Close(ctx))
}

func stopPostgres(server *servers.Postgres) {
	if server == nil {
		return
	}
	if err := server.Close(); err != nil {
		complain("stop PostgreSQL: %v", err)
	}
}
