package forwarder

import (
	"context"
	"net"
	"net/http"
	"time"

	"reparto/internal/core/task"
)

const (
	// connectTimeout limits a connection attempt, and also its TLS handshake.
	connectTimeout = 5 * time.Second
	// idleTimeout is shorter than that of usual servers: gunicorn closes a connection after 2 s.
	idleTimeout = time.Second
	// maxHeaderBytes limits the headers that are read from a server, including those that don't pass.
	maxHeaderBytes = 256 << 10
)

// newTransport returns a transport that follows no redirect, and ignores the proxies of the environment. Without
// keepAlive, it never repeats a request.
func (s *Server) newTransport(keepAlive bool) *http.Transport {
	t := &http.Transport{
		DialContext:            s.dial,
		TLSHandshakeTimeout:    connectTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DisableCompression:     true,
		DisableKeepAlives:      !keepAlive,
		MaxIdleConnsPerHost:    task.MaxSlots,
		IdleConnTimeout:        idleTimeout,
		Protocols:              new(http.Protocols),
	}
	t.Protocols.SetHTTP1(true)
	return t
}

func (s *Server) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if s.socket != "" {
		network, address = "unix", s.socket
	}
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &serverConn{Conn: conn}, nil
}
