package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"reparto/internal/store/postgres/pgdial"
)

// An embedded balancer uses the application's database, so it must take few connections. With Options.SharedPool, it
// has one connection to renew its lease, one to exchange tasks with other balancers, and one shared pool (Store.reads)
// for everything else.
//
// The shared pool must not deadlock, as it would if each connection were held by code that waits for a second one. Only
// a function passed to Store.Lend may hold one connection and wait for another. Lend runs one such function at a time,
// and the pool has at least two connections, so the second connection always becomes free.

const (
	// writePatience is how long a Write waits for a connection of the shared pool before it opens an extra connection.
	writePatience = 500 * time.Millisecond
	// extraLifetime is the maximum age of the extra connection that a Write opens when the shared pool is busy. The
	// Store checks that the server can spare this connection only when opening it (see checkRoom). The age limit makes
	// the Store repeat that check regularly.
	extraLifetime = 30 * time.Second
	// sharedPoolIdle is how long a connection of the shared pool may be idle before its next use needs a ping. It is
	// longer than the pause between two polls of the outbox, so those polls need no ping.
	sharedPoolIdle = 500 * time.Millisecond
)

// keepOpen configures the shared pool to keep its idle connections. If the pool closed one, the application could use
// up the server's connection limit, and the pool could not get back the two connections that it needs.
func keepOpen(c *pgxpool.Config) {
	c.MaxConnIdleTime = c.MaxConnLifetime
	c.ShouldPing = func(_ context.Context, p pgxpool.ShouldPingParams) bool { return p.IdleDuration > sharedPoolIdle }
}

// closeSoon makes a pool close its connections soon after their use. It is for the extra connection that a Write opens
// when the shared pool is busy.
func closeSoon(c *pgxpool.Config) {
	neverPing(c)
	c.MaxConnLifetime, c.MaxConnIdleTime, c.HealthCheckPeriod = extraLifetime, roomPause, roomPause
}

// checkRoom leaves the server's last free connections to the application. With Options.SharedPool, a Write opens an
// extra connection, conn, when the shared pool is busy. If the server has few free connections, checkRoom rejects conn
// with an error, and the Write waits for the shared pool instead.
func (s *Store) checkRoom(ctx context.Context, conn *pgx.Conn) error {
	if s.o.SharedPool && freeConnections(ctx, conn) < s.spare.reserve {
		return errors.New("few connections are free")
	}
	return nil
}

// acquireWriter returns a connection for a transaction of a Write. It normally uses the pool s.writes. With
// Options.SharedPool, it prefers the shared pool, and turns to s.writes only when the shared pool is busy.
//
// A balancer must stop writing once another balancer has taken over its tasks. That rule holds with either pool,
// because the check for a takeover is part of each transaction.
func (s *Store) acquireWriter(ctx context.Context) (*pgxpool.Conn, error) {
	if !s.o.SharedPool {
		return s.writes.Acquire(ctx)
	}
	extraIsQuicker := s.reads.Stat().IdleConns() == 0 && s.writes.Stat().IdleConns() > 0
	if !extraIsQuicker {
		conn, err := acquireSoon(ctx, s.reads)
		if !errors.Is(err, context.DeadlineExceeded) {
			return conn, err
		}
	}
	conn, err := acquireSoon(ctx, s.writes)
	if err != nil {
		return s.reads.Acquire(ctx)
	}
	return conn, nil
}

// acquireSoon waits at most writePatience for a connection. If the pool has begun to open one by then, the pool goes on
// connecting, and a later call gets that connection.
func acquireSoon(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, writePatience)
	defer cancel()
	return pool.Acquire(ctx)
}

// withWriter runs the callback with a connection for writing, and releases the connection afterwards.
func (s *Store) withWriter(ctx context.Context, use func(context.Context, *pgxpool.Conn) error) error {
	conn, err := s.acquireWriter(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	return use(ctx, conn)
}

// Lend runs the callback with one of the Store's pooled connections, for one caller at a time. The callback may wait
// for other methods of the Store, which need a connection too, so Options.Connections must be at least 2. The callback
// must not change the connection's settings.
func (s *Store) Lend(ctx context.Context, use func(context.Context, *pgx.Conn) error) error {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	select {
	case s.lending <- struct{}{}:
		defer func() { <-s.lending }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	conn, err := s.reads.Acquire(ctx)
	if err != nil {
		return s.explain(ctx, "connect", err)
	}
	defer conn.Release()
	pool := s.reads.Stat()
	// Make sure that the pool has a second connection. While `use` holds the first, it may wait for a method of the
	// Store that needs one too. If PostgreSQL is at its connection limit, Lend should return an error now, rather than
	// let `use` get stuck in that wait.
	if pool.AcquiredConns()+pool.IdleConns() < 2 {
		second, err := s.reads.Acquire(ctx)
		if err != nil {
			return s.explain(ctx, "open a second connection", err)
		}
		second.Release()
	}
	return use(pgdial.Long(ctx), conn.Conn())
}

// LendBriefly runs the callback with one of the Store's pooled connections. Unlike Lend, it may take the pool's only
// connection. So the callback must not wait for other methods of the Store, which would deadlock.
func (s *Store) LendBriefly(ctx context.Context, use func(context.Context, *pgx.Conn) error) error {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	return s.reads.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return use(ctx, conn.Conn()) })
}
