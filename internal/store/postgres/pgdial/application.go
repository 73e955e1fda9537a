package pgdial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// This file handles the two ways, other than a URL, in which a Go application can specify its database: the
// configuration of a pgx pool, and a string of the form "host=… dbname=…".

// OfPool returns a Server that connects as an application's pool does. It uses only the pool's ConnConfig and
// BeforeConnect.
func OfPool(config *pgxpool.Config) (Server, error) {
	// A configuration that does not come from ParseConfig would make pgx panic.
	if config.ConnConfig == nil || config.ConnConfig.BuildFrontend == nil {
		return Server{}, errors.New("give the result of pgxpool.ParseConfig, or the Config() of your pool")
	}
	// This URL is never dialed. It is only parsed, to get the default settings of pgx.
	return Server{location: "postgres://?sslmode=disable", pool: config.Copy(), Database: config.ConnConfig.Database}, nil
}

// configOfPool returns the configuration for a new connection like those of the application's pool. The pool's tracer
// and callbacks are meant for the application's own queries, so they are replaced with those in `defaults`.
func configOfPool(ctx context.Context, pool *pgxpool.Config, defaults *pgx.ConnConfig) (*pgx.ConnConfig, error) {
	c := pool.ConnConfig.Copy()
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, defaults.ConnectTimeout)
	if pool.BeforeConnect != nil {
		ctx, cancel := context.WithTimeout(ctx, c.ConnectTimeout)
		defer cancel()
		if err := pool.BeforeConnect(ctx, c); err != nil {
			return nil, fmt.Errorf("the pool's BeforeConnect: %w", err)
		}
	}
	c.Tracer = defaults.Tracer
	c.AfterConnect = defaults.AfterConnect
	c.OnNotice = defaults.OnNotice
	c.OnNotification = defaults.OnNotification
	c.OnPgError = defaults.OnPgError
	c.BuildContextWatcherHandler = defaults.BuildContextWatcherHandler
	return c, nil
}

var firstKeyword = regexp.MustCompile(`^\s*\w+\s*=`)

// HasKeywords reports whether the connection string `location` has the form "host=… dbname=…".
func HasKeywords(location string) bool { return firstKeyword.MatchString(location) }

// parseKeywords is like parseURL, for a connection string of the form "host=… dbname=…".
func parseKeywords(location string) (*pgxpool.Config, error) {
	config, err := pgxpool.ParseConfig(location)
	bad, ok := errors.AsType[*pgconn.ParseConfigError](err)
	if !ok {
		return config, err
	}
	problem := problemOf(bad)
	if strings.HasPrefix(problem, "failed to parse as") { // the rest of pgx's message may quote a part of the password
		return nil, errors.New("want host=HOST dbname=DATABASE user=USER; put a value with spaces in single quotes")
	}
	return nil, errors.New(problem)
}
