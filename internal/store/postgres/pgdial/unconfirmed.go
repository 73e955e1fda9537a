package pgdial

import (
	"context"
	"encoding/binary"
	"io"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// If a commit is cancelled while it waits for a synchronous standby, PostgreSQL stops waiting and reports success,
// although a failover could still lose the commit. Any statement or batch outside a transaction ends with a commit.
// So a statement that we have tried to cancel never counts as a success.

// unconfirmedError is the encoded error of such a statement. It has the code of any other cancelled statement.
var unconfirmedError, _ = (&pgproto3.ErrorResponse{ // Encode fails only for a huge message
	Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: "57014",
	Message: "the statement has ended during its cancellation, so its effect is unconfirmed",
}).Encode(nil)

// The types of the server's messages that tell how a statement has ended.
const (
	commandComplete = 'C'
	errorResponse   = 'E'
	readyForQuery   = 'Z'
)

// answerReader passes the server's messages on to pgx. If a statement succeeds while `cancelling` is set, it inserts
// unconfirmedError before ReadyForQuery, where the server would report a commit that has failed. pgx has no hook that
// fails a statement and keeps its connection.
type answerReader struct {
	from       io.Reader
	cancelling *atomic.Bool

	header    [5]byte // of the present message: its type, and its length without the type
	filled    int     // how many bytes of header have arrived; 0 once it is complete
	bodyLeft  int     // how many bytes of the present message's body have yet to arrive
	succeeded bool    // a command has completed since the last ReadyForQuery, and no error has followed
	pending   []byte  // scanned bytes that pgx has yet to read
}

// Read implements io.Reader.
func (r *answerReader) Read(p []byte) (int, error) {
	if len(r.pending) == 0 {
		n, err := r.from.Read(p)
		at := r.findSuccess(p[:n])
		if at < 0 || !r.cancelling.Load() {
			return n, err
		}
		r.pending = slices.Concat(p[:at], unconfirmedError, p[at:n]) // a broken connection repeats err at the next read
	}
	n := copy(p, r.pending)
	r.pending = r.pending[n:]
	return n, nil
}

// findSuccess scans the next bytes from the server. It returns the offset of the ReadyForQuery that ends a successful
// statement or batch, or -1. There is at most one, because pgx.Conn awaits it before it sends more.
func (r *answerReader) findSuccess(data []byte) int {
	found := -1
	for at := 0; at < len(data); {
		if r.bodyLeft > 0 {
			n := min(r.bodyLeft, len(data)-at)
			r.bodyLeft -= n
			at += n
			continue
		}
		if r.filled == 0 && r.beginMessage(data[at]) {
			found = at
		}
		n := copy(r.header[r.filled:], data[at:])
		r.filled += n
		at += n
		if r.filled == len(r.header) {
			r.filled = 0
			r.bodyLeft = int(binary.BigEndian.Uint32(r.header[1:])) - 4 // the length counts itself
		}
	}
	return found
}

// beginMessage records the type of a message, and reports whether the message ends a successful statement. Preparing a
// statement completes no command, so pgx always learns which statements the server has prepared.
func (r *answerReader) beginMessage(kind byte) (endsSuccess bool) {
	endsSuccess = kind == readyForQuery && r.succeeded
	switch kind {
	case commandComplete:
		r.succeeded = true
	case errorResponse, readyForQuery:
		r.succeeded = false
	}
	return endsSuccess
}

// failUnreplicatedCommit covers a commit whose wait for a standby someone else has cancelled, as with
// pg_cancel_backend. The only sign of that is a warning, which the session's client_min_messages must let through. On
// that warning, failUnreplicatedCommit closes the connection, so that the commit returns an error.
func (g *guard) failUnreplicatedCommit(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.Routine == "SyncRepWaitForLSN" && !g.cancelling.Load() {
		// Close needs no deadline: it sends only five bytes, to a server that has just answered.
		_ = conn.Close(context.Background())
	}
}
