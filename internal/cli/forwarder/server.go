// Package forwarder is the worker's side of --forward: it passes the calls of one function on to an HTTP server
// (Server), or those of its services to a gRPC server (GRPCServer).
//
//	server, err := forwarder.Parse("llm=http://127.0.0.1:8000/v1")
//	err = server.Serve(ctx, log, func(ctx context.Context, h worker.Handlers) error {
//		return worker.Run(ctx, conn, h, worker.Options{})
//	})
package forwarder

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"reparto/internal/wire/dial"
	"reparto/internal/wire/forward"
	"reparto/worker"
)

// Server is an HTTP server to which a worker forwards calls. Set its fields before Serve.
type Server struct {
	// Function is the name under which the worker offers the server.
	Function string
	// WorkerID is the ID under which the worker registers. The sessions of the server stay at the worker with this ID.
	WorkerID string
	// Token returns the bearer token for each request. nil: none.
	Token func() string
	// KeepAlive lets a connection serve further requests. If the server closes one without notice, a request fails,
	// or runs twice if http.Transport takes it for idempotent.
	KeepAlive bool

	base     *url.URL
	socket   string   // the path of a Unix socket; empty for TCP
	health   *url.URL // see SetHealthPath; nil without it
	sessions forward.Sessions
}

// Serve calls run when the server is ready for the first time, and watches the server until run returns. run must
// call worker.Run with its arguments, and may do so for several balancers.
func (s *Server) Serve(ctx context.Context, log *slog.Logger, run func(context.Context, worker.Handlers) error) error {
	h := handler{
		server: s, log: log, transport: s.newTransport(s.KeepAlive), fresh: s.newTransport(false),
		tag: forward.TagOf(s.WorkerID), monitor: s.newMonitor(s.newTransport(false), log),
		dropped: forward.NewDropped(log, "a header of the server is not passed on to callers"),
		atStop:  func(f func()) func() bool { return context.AfterFunc(ctx, f) },
	}
	defer h.transport.CloseIdleConnections()
	stop := h.monitor.start(ctx)
	defer stop()
	if !h.monitor.awaitReady(ctx) {
		return nil
	}
	forwarding := forward.WithReadiness(forward.AsForwarder(ctx), &h.monitor.readiness)
	return run(forwarding, worker.Handlers{s.Function: h.handle})
}

// URL returns the server's URL, as --forward takes it.
func (s *Server) URL() string {
	if s.socket != "" {
		return strings.TrimSuffix("unix:"+s.socket+":"+s.base.EscapedPath(), ":")
	}
	return s.base.String()
}

// IsExposed reports whether requests cross a network unencrypted.
func (s *Server) IsExposed() bool { return s.base.Scheme == "http" && !dial.Loopback(s.base.Host) }

// pathOf returns the server's path for that of a request.
func (s *Server) pathOf(r forward.Request) string {
	if r.Path == "" {
		return s.base.EscapedPath()
	}
	return strings.TrimSuffix(s.base.EscapedPath(), "/") + r.Path
}

// newRequest returns a request without a body, for an escaped path. Its scheme and its host are the server's.
func (s *Server) newRequest(ctx context.Context, path string, r forward.Request) *http.Request {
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
