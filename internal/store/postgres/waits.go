package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// No call of the Store needs a deadline of its own. Connecting has the URL's connect_timeout, a pool's ping has
// pingTimeout, and each statement has a pgdial Guard. So every holder of a connection gives it back, which ends the
// waits for a pool. Run statements through pgx.Conn, since those of pgconn have no Guard.

// closePatience is how long a failed connection may take to close.
const closePatience = time.Second

// patience is the pgdial.Server.Patience. The server has cancelled an ordinary statement before it ends.
func (o Options) patience() time.Duration { return o.Lease + o.Lease/3 }

func (o Options) pingTimeout() time.Duration { return max(o.Lease/3, time.Second) }

// readGrace is how long a call on the pool of reads may outlast its context, to keep its connection. On a full server,
// another client would take the place of a closed one.
func (o Options) readGrace() time.Duration { return o.Lease / 5 }

// urgentGrace replaces readGrace for the other pools, whose callers must get past a failed server within the lease.
func (o Options) urgentGrace() time.Duration { return o.Lease / 15 }

// sparePings hides the deadline of a caller from the pool's ping, which would close a healthy connection at that time.
// Acquire still returns then, and the ping goes on in the background.
func sparePings(c *pgxpool.Config) { c.ConnConfig.Tracer = deadlineHider{} }

// deadlineHider is a pgxpool.AcquireTracer. It traces no query, since configure replaces it in each connection.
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

// abandonIfSilent closes the socket of a failed connection. The pool would keep its place for up to 15 s, while pgx
// waits for the server to close the other end.
func abandonIfSilent(conn *pgx.Conn) {
	if !conn.IsClosed() {
		return
	}
	select {
	case <-conn.PgConn().CleanupDone():
	case <-time.After(closePatience):
		_ = conn.PgConn().Conn().Close() // the connection has reported its error
	}
}
