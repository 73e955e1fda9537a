package pgdial

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"reparto/internal/wire/loop"
)

// A proxy or a firewall may drop a session and leave its socket open. A plain timeout can't tell such a dead connection
// from a statement that builds an index for an hour. So when a connection has had no traffic for some time
// (Server.Patience), we open a second connection, and ask the server whether it is still working on the statement.

const (
	defaultPatience = 20 * time.Second
	// While a statement without a time limit gets no answer, we check on it over a second connection. longLooks is how
	// many checks in a row must find the server unreachable before the statement fails.
	longLooks = 6
	// lookTimeout limits the query that asks the server whether it still works on a statement.
	lookTimeout = 5 * time.Second
	// transitTime is how long to keep waiting for a statement's answer after a check has found the server idle. The
	// server may just have finished, with the answer still on the network.
	transitTime = time.Second
	// writeChunk is the maximum size of one write to the socket. Each write records progress, so that the connection
	// does not look dead while it sends a large request.
	writeChunk = 256 << 10
)

// ErrSilent is the error of a statement whose connection was closed for lack of an answer.
var ErrSilent error = silentError{}

// silentError is the type of ErrSilent. It is a net.Error that counts as a timeout, so that pgconn passes it on to the
// caller. pgconn may replace any other kind of error with "conn closed", which would hide the cause.
type silentError struct{}

func (silentError) Error() string   { return "the connection to the database has gone silent" }
func (silentError) Timeout() bool   { return true }
func (silentError) Temporary() bool { return false }

type longKey struct{}

// Long returns a context that marks statements as having no statement_timeout. The mark matters when a statement gets
// no answer for a long time, and the server refuses the second connection on which we would check its progress. A
// marked statement then keeps waiting. An ordinary statement fails, since it should have timed out already.
func Long(ctx context.Context) context.Context { return context.WithValue(ctx, longKey{}, true) }

// awaitSilence returns true once the statement's connection seems dead: it has had no traffic for the given duration,
// and the server does not confirm that the statement is still running. It returns false when the context ends.
func (g *guard) awaitSilence(running context.Context, s *statement, patience time.Duration) bool {
	long := g.long || running.Value(longKey{}) != nil
	unreachable := 0
	for pause := patience - s.socket.quiet(); loop.Sleep(running, pause); {
		pause = patience - s.socket.quiet()
		if pause > 0 {
			unreachable = 0
			continue
		}
		pause = patience
		works, err := g.server.isWorking(running, s.conn.PID(), patience/2)
		if isUnreachable(err) {
			unreachable++
		} else {
			unreachable = 0
		}
		mayWork := err != nil && long && unreachable < longLooks
		if works || mayWork {
			continue
		}
		if loop.Sleep(running, transitTime) && s.socket.quiet() >= patience {
			return true
		}
	}
	return false
}

// isUnreachable reports whether err is a failure of the network or a timeout. An error that PostgreSQL itself has sent
// does not count, since it shows that the server is up.
func isUnreachable(err error) bool {
	_, refused := errors.AsType[*pgconn.PgError](err)
	_, ofNetwork := errors.AsType[net.Error](err)
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return !refused && (ofNetwork || hungUp)
}

// AsLoginRole is a statement that switches to the database role that has logged in, for the rest of the transaction.
// Run it before inspecting or ending our own sessions. A connection parameter may have selected a different role, which
// lacks the permission for that.
const AsLoginRole = "SELECT set_config('role', 'none', true)"

// selectWorking selects whether the session with the process ID $1 is busy, and not just waiting for its client.
//
// A pooler such as PgBouncer gives its clients invented process IDs, which makes $1 useless. $2 serves to detect a
// pooler: it is the process ID that pgx was given for the connection that runs this query. If $2 differs from the real
// pg_backend_pid(), the query ignores $1, and looks for any session of the same user that has been busy for $3 seconds.
const selectWorking = `SELECT EXISTS (SELECT FROM pg_stat_activity
WHERE datname = current_database() AND usename = session_user AND pid <> pg_backend_pid()
AND wait_event_type IS DISTINCT FROM 'Client'
AND CASE WHEN pg_backend_pid() = $2::bigint THEN pid = $1::bigint
	ELSE coalesce(least(xact_start, query_start) < now() - make_interval(secs => $3), true) END)`

// isWorking opens a second connection, and asks whether the session with this process ID is still running a statement.
// A pooler such as PgBouncer hides the real process IDs. Behind one, isWorking instead reports whether any session of
// the same database user has been busy for longer than `age`.
func (v Server) isWorking(ctx context.Context, pid uint32, age time.Duration) (works bool, _ error) {
	config, err := v.Config(ctx)
	if err != nil {
		return false, err
	}
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return false, err
	}
	defer Close(ctx, conn)
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	var b pgx.Batch
	b.Queue(AsLoginRole)
	look := b.Queue(selectWorking, int64(pid), int64(conn.PgConn().PID()), age.Seconds())
	look.QueryRow(func(row pgx.Row) error { return row.Scan(&works) })
	err = conn.SendBatch(ctx, &b).Close()
	return works, err
}

// meteredSocket is a net.Conn that records when it last sent or received data.
type meteredSocket struct {
	net.Conn
	opened    time.Time
	moved     atomic.Int64 // when data was last sent or received, in nanoseconds since the socket was opened
	abandoned atomic.Bool
}

// quiet returns how long the socket has neither sent nor received data.
func (s *meteredSocket) quiet() time.Duration {
	return time.Since(s.opened) - time.Duration(s.moved.Load())
}

// abandon makes the present and all later reads and writes fail with ErrSilent.
func (s *meteredSocket) abandon() {
	s.abandoned.Store(true)
	_ = s.Close() // the pending Read or Write reports the failure
}

// Read implements net.Conn.
func (s *meteredSocket) Read(p []byte) (int, error) { return s.record(s.Conn.Read(p)) }

// Write implements net.Conn.
func (s *meteredSocket) Write(p []byte) (written int, _ error) {
	for chunk := range slices.Chunk(p, writeChunk) {
		n, err := s.record(s.Conn.Write(chunk))
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (s *meteredSocket) record(n int, err error) (int, error) {
	if n > 0 {
		s.moved.Store(int64(time.Since(s.opened)))
	}
	if err != nil && s.abandoned.Load() {
		return n, ErrSilent
	}
	return n, err
}
