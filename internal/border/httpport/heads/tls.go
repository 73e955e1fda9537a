package heads

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

// ListenTLS is Listener for a port with TLS. A client has the time limit for its handshake. The caller must close the
// result, which closes l.
//
// The listener makes the handshakes itself, because the server speaks HTTP/2 only on an unwrapped *tls.Conn, and only
// the handshake shows whether a connection may be wrapped.
func ListenTLS(ctx context.Context, l net.Listener, config *tls.Config, limit time.Duration) net.Listener {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // as with any listener, only Close ends it
	t := &tlsListener{Listener: l, config: config, limit: limit, ready: make(chan accepted), done: ctx.Done(), cancel: cancel}
	t.running.Go(func() { t.run(ctx) })
	return t
}

type tlsListener struct {
	net.Listener
	config *tls.Config
	limit  time.Duration

	ready   chan accepted
	done    <-chan struct{}
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// accepted is a result of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

func (l *tlsListener) run(ctx context.Context) {
	for ctx.Err() == nil {
		plain, err := l.Listener.Accept()
		if err != nil {
			l.pass(accepted{err: err}) // the server decides whether to go on, and pauses before it does
			continue
		}
		l.running.Go(func() {
			if !l.pass(accepted{conn: l.handshake(ctx, plain)}) {
				_ = plain.Close() // it has brought no request
			}
		})
	}
}

// handshake also returns a connection whose handshake has failed. The server gets the same error from it, and logs that.
func (l *tlsListener) handshake(ctx context.Context, plain net.Conn) net.Conn {
	secure := tls.Server(plain, l.config)
	_ = plain.SetDeadline(time.Now().Add(l.limit)) // fails only on a closed connection, as the handshake then does
	err := secure.HandshakeContext(ctx)
	_ = plain.SetDeadline(time.Time{})
	if err != nil || secure.ConnectionState().NegotiatedProtocol == http2.NextProtoTLS {
		return secure
	}
	return tlsConn{&conn{Conn: secure}, secure}
}

// pass hands a result to Accept. It returns false if the listener is closed first.
func (l *tlsListener) pass(a accepted) bool {
	select {
	case l.ready <- a:
		return true
	case <-l.done:
		return false
	}
}

// Accept returns the next connection whose handshake has ended.
func (l *tlsListener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.conn, a.err
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close closes the port, and the connections that Accept has not returned.
func (l *tlsListener) Close() error {
	l.cancel()
	err := l.Listener.Close()
	l.running.Wait()
	return err
}

// tlsConn is a conn with TLS.
type tlsConn struct {
	*conn
	secure *tls.Conn
}

// ConnectionState is where the server takes http.Request.TLS from.
func (c tlsConn) ConnectionState() tls.ConnectionState { return c.secure.ConnectionState() }
