package textport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"reparto/internal/host/errno"
)

// writeLine writes one message with a single write, which TCP sends at once because Go
// sets TCP_NODELAY. Only one goroutine may write to conn.
func writeLine(conn net.Conn, timeout time.Duration, line []byte) error {
	if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := conn.Write(line)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("the peer left a message unread for %v: %w", timeout, err)
	}
	return err
}

// probe returns an error if the connection is known to be dead. It writes zero bytes,
// which fails on a dead connection even after its input has ended.
func probe(conn net.Conn) error {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn() // a TLS connection would send nothing for an empty write
	}
	if err := conn.SetWriteDeadline(time.Time{}); err != nil {
		return err
	}
	_, err := conn.Write(nil)
	return err
}

// linger closes the writing side and gives the peer some time to close the connection.
// An immediate close with unread input would reset the connection, and the peer could
// lose a RESULT that it has not read yet.
func linger(conn net.Conn) {
	half, ok := conn.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil || conn.SetReadDeadline(time.Now().Add(lingerTimeout)) != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, conn, 1<<20) // the connection is closed next, whatever the error
}

// broken returns err if it means that the peer's connection broke, and nil if the peer
// closed it in good order.
func broken(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || !peerGone(err) {
		return nil
	}
	return err
}

// peerGone reports whether err means that the peer has disconnected.
func peerGone(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) ||
		errno.Is(err, syscall.ECONNRESET) || errno.Is(err, syscall.EPIPE) || errno.Is(err, syscall.ETIMEDOUT)
}
