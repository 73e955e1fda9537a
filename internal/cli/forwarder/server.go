// Package forwarder is the worker's side of --forward: it passes the calls of one function on to an HTTP server.
//
//	server, err := forwarder.Parse("llm=http://127.0.0.1:8000/v1")
//	err = server.Serve(ctx, log, func(ctx context.Context, h worker.Handlers) error {
//		return worker.Run(ctx, conn, h, worker.Options{Forwards: true})
//	})
package forwarder

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"reparto/internal/wire/dial"
	"reparto/internal/wire/forward"
)

const (
	// connectTimeout limits a connection attempt, and also its TLS handshake.
	connectTimeout = 5 * time.Second
	// maxHeaderBytes limits the headers that are read from a server, including those that don't pass.
	maxHeaderBytes = 256 << 10

	example = "such as llm=http://127.0.0.1:8000/v1"
)

// Server is an HTTP server to which a worker forwards calls. Set its fields before the first call of Serve.
type Server struct {
	// Function is the name under which the worker offers the server.
	Function string
	// Token returns the bearer token for each request. nil: none.
	Token func() string

	base      *url.URL
	transport *http.Transport
}

// Parse reads NAME=URL. Its errors don't quote the URL, which may have a secret.
func Parse(spec string) (*Server, error) {
	name, address, found := strings.Cut(spec, "=")
	if !found || strings.Contains(name, "://") {
		return nil, errors.New("the name or the URL is missing: give NAME=URL, " + example)
	}
	if !forward.IsName(name) {
		return nil, fmt.Errorf("invalid name %.128q: give 1 to 122 letters, digits and ._-, without a dot in front", name)
	}
	base, err := parseURL(address)
	if err != nil {
		return nil, err
	}
	return &Server{Function: forward.Prefix + name, base: base, transport: newTransport()}, nil
}

func parseURL(address string) (*url.URL, error) {
	base, err := url.Parse(address)
	switch {
	case err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Hostname() == "":
		return nil, errors.New("invalid URL: give NAME=http://HOST:PORT/PATH or the same with https, " + example)
	case !isPort(base.Port()):
		return nil, fmt.Errorf("invalid port %.16s: give 1 to 65535", base.Port())
	case base.User != nil:
		return nil, errors.New("the URL has a user: remove it, and give the server's key with --forward-token-file")
	case strings.ContainsAny(address, "?#"):
		return nil, errors.New("the URL has a query or a fragment: remove it, since each request appends its own path")
	}
	if err := forward.CheckPath(base.EscapedPath()); err != nil {
		return nil, fmt.Errorf("invalid URL: %w", err)
	}
	return base, nil
}

// isPort reports whether the port of a URL is absent or valid.
func isPort(port string) bool {
	number, err := strconv.ParseUint(port, 10, 16)
	return port == "" || err == nil && number > 0
}

// newTransport returns a transport that never repeats a request. It follows no redirect, and ignores the proxies of
// the environment.
func newTransport() *http.Transport {
	t := &http.Transport{
		DialContext:            (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSHandshakeTimeout:    connectTimeout,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DisableCompression:     true,
		// If a kept connection fails, the worker can't know whether the server has read the request.
		DisableKeepAlives: true,
		Protocols:         new(http.Protocols),
	}
	t.Protocols.SetHTTP1(true)
	return t
}

// URL returns the server's URL.
func (s *Server) URL() string { return s.base.String() }

// IsExposed reports whether requests cross a network unencrypted.
func (s *Server) IsExposed() bool { return s.base.Scheme == "http" && !dial.Loopback(s.base.Host) }

// newRequest returns a request without a body. Its scheme, its host and the beginning of its path are the server's.
func (s *Server) newRequest(ctx context.Context, r forward.Request) *http.Request {
	path := s.base.EscapedPath()
	if r.Path != "" {
		path = strings.TrimSuffix(path, "/") + r.Path
	}
	// An opaque path is sent as it is, unless it begins with two slashes: then it would name a host.
	target := &url.URL{Scheme: s.base.Scheme, Host: s.base.Host, Opaque: path, RawQuery: r.Query}
	if strings.HasPrefix(path, "//") {
		target.Opaque, target.RawPath = "", path
		target.Path, _ = url.PathUnescape(path) // both parts have passed forward.CheckPath
	}
	req := &http.Request{Method: r.Method, URL: target, Header: r.Header}
	if req.Header["User-Agent"] == nil {
		req.Header.Set("User-Agent", "reparto-worker")
	}
	if s.Token != nil {
		req.Header.Set("Authorization", "Bearer "+s.Token())
	}
	return req.WithContext(ctx)
}
