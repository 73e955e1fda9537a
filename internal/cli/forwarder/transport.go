package forwarder

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"reparto/internal/core/task"
)

const (
	// connectTimeout limits a connection attempt with its TLS handshake.
	connectTimeout = 5 * time.Second
	// idleTimeout is shorter than that of usual servers: gunicorn closes a connection after 2 s.
	idleTimeout = time.Second
	// maxHeaderBytes limits the headers that are read from a server, including those that don't pass.
	maxHeaderBytes = 256 << 10
)

// newTransport returns a transport that follows no redirect, and ignores the proxies of the environment. Without
// keepAlive, each request has a new connection. With it, the transport returns errRepeat in place of a repeat.
func (s *Server) newTransport(keepAlive bool) *http.Transport {
	t := &http.Transport{
		MaxResponseHeaderBytes: maxHeaderBytes,
		DisableCompression:     true,
		DisableKeepAlives:      !keepAlive,
		MaxIdleConnsPerHost:    task.MaxSlots,
		IdleConnTimeout:        idleTimeout,
		Protocols:              new(http.Protocols),
	}
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		return s.dial(ctx, t.TLSClientConfig, network, address)
	}
	t.DialTLSContext = t.DialContext
	t.Protocols.SetHTTP1(true)
	if keepAlive {
		t.Proxy = refuseRepeat
	}
	return t
}

// dial also makes the handshake of TLS, so that a serverConn sees the plain text.
func (s *Server) dial(ctx context.Context, config *tls.Config, network, address string) (net.Conn, error) {
	if s.socket != "" {
		network, address = "unix", s.socket
	}
	dialer := &net.Dialer{Timeout: connectTimeout}
	dial := dialer.DialContext
	if s.base.Scheme == "https" {
		dial = (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &serverConn{Conn: conn}, nil
}
