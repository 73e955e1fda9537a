package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// No method of the Store can hang for ever, even if its context has no deadline. The URL's connect_timeout limits the
// wait for a new connection, pingTimeout limits a pool's ping, and pgdial.Server.Guard limits the wait for a statement.
// The wait for a busy pool ends too, since those limits make the other callers release their connections. To keep this
// guarantee, run statements through pgx.Conn: Guard does not cover the methods of pgconn.

// closePatience is how long a failed connection may take to close.
const closePatience = time.Second

// patience returns how long a statement may go unanswered before we check whether its connection is dead. It is a third
// longer than the server's statement_timeout, which equals o.Lease, so a live server has normally answered by then.
func (o Options) patience() time.Duration { return o.Lease + o.Lease/3 }

func (o Options) pingTimeout() time.Duration { return max(o.Lease/3, time.Second) }

// readGrace is how long a read may go on after its context has ended, before its connection is closed. This gives the
// server time to cancel the statement, so that the Store can keep the connection. A closed connection may be impossible
// to replace: if the server is at its connection limit, another client could take the free slot.
func (o Options) readGrace() time.Duration { return o.Lease / 5 }

// urgentGrace is how long a write, a heartbeat or a LISTEN may go on after its context has ended, before its connection
// is closed. It is shorter than readGrace because of database failovers: writes and heartbeats must give up on the old
// server, and reach the new one, before the balancer's lease expires.
func (o Options) urgentGrace() time.Duration { return o.Lease / 15 }

// sparePings hides the caller's deadline from the ping with which the pool tests a connection. A ping that ran into
// that deadline would close a healthy connection. Acquire still returns at the deadline, while the ping goes on in the
// background.
func sparePings(c *pgxpool.Config) { c.ConnConfig.Tracer = deadlineHider{} }

// deadlineHider is a pgxpool.AcquireTracer that hides the deadline of Acquire's context. It embeds a nil QueryTracer
// only to fit the type of ConnConfig.Tracer. That nil is never called, since each connection gets a different tracer.
type deadlineHider struct{ pgx.QueryTracer }

// TraceAcquireStart implements pgxpool.AcquireTracer.
func (deadlineHider) TraceAcquireStart(
	ctx context.Context, _ *pgxpool.Pool, _ pgxpool.TraceAcquireStartData,
) context.Context {
	return hiddenDeadline{ctx}
}

// TraceAcquireEnd implements pgxpool.AcquireTracer.
func (deadlineHider) TraceAcquireEnd(context.Context, *pgxpool.Pool, pgxpool.TraceAcquireEndData) {}

type hiddenDeadline struct{ context.Context }

// Deadline implements context.Context.
func (hiddenDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// abandonIfSilent closes the socket of a failed connection, unless pgx has done so within closePatience. Otherwise the
// connection would occupy a slot of the pool for up to 15 s, while pgx waits for the server to close its end.
func abandonIfSilent(conn *pgx.Conn) {
	if !conn.IsClosed() {
		return
	}
	select {
	case <-conn.PgConn().CleanupDone():
	case <-time.After(closePatience):
		_ = conn.PgConn().Conn().Close() // the caller already has the error with which the connection failed
	}
}

// closeCanceller gives the open requests to cancel a statement at most closePatience to end.
func (s *Store) closeCanceller(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, closePatience)
	defer cancel()
	s.canceller.Close(ctx)
}
