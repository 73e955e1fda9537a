package textport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// secure returns the connection with TLS if the port uses it. It blocks for the
// handshake, so call it in the connection's own goroutine. If it fails, it logs the
// error and gives the peer time to read the TLS alert; the caller closes the
// connection.
func (p *port) secure(ctx context.Context, plain net.Conn) (conn net.Conn, ok bool) {
	if p.tls == nil {
		return plain, true
	}
	ctx, cancel := context.WithTimeout(ctx, p.handshake)
	defer cancel()
	t := tls.Server(plain, p.tls)
	err := t.HandshakeContext(ctx)
	if err == nil {
		return t, true
	}
	log := p.log.Warn
	if errors.Is(err, io.EOF) || ctx.Err() != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) || !p.mayWarn() {
		log = p.log.Debug // a check whether the port is open, a shutdown, or one of many failures
	}
	if _, clear := errors.AsType[tls.RecordHeaderError](err); clear {
		err = errors.New("the peer speaks without TLS")
	} else if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("not finished within " + p.handshake.String())
	}
	log("TLS handshake failed", "port", p.name, "remote", plain.RemoteAddr().String(), "error", err)
	linger(plain)
	return nil, false
}

// mayWarn reports whether a failed handshake or an HTTP request may be logged as a warning:
// at most one a second, because any peer can cause them.
func (p *port) mayWarn() (isDue bool) {
	p.peerLog.Do(func() { isDue = true })
	return isDue
}
