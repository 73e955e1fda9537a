package forwarder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"reparto/internal/wire/forward"
)

// maxProbeBody is the longest body that a probe reads, so that its server logs no broken connection.
const maxProbeBody = 1 << 20

// newMonitor returns the server's monitor. The transport must keep no connection, so that each probe needs a new one.
func (s *Server) newMonitor(transport *http.Transport, log *slog.Logger) *monitor {
	m := newMonitor(func(ctx context.Context) error { return s.probe(ctx, transport) }, log.With("url", s.URL()))
	m.probesBusy = s.health != nil
	return m
}

// probe returns nil if the server answers a GET of its health path with a status below 400. Without one, it asks the
// server's URL, for which any status but 503 will do.
func (s *Server) probe(ctx context.Context, transport *http.Transport) error {
	path, get := s.base.EscapedPath(), forward.Request{Method: http.MethodGet, Header: http.Header{}}
	// The MCP SDK's server opens a session for each request that names none, and keeps it until it restarts.
	get.Header.Set("Mcp-Session-Id", "probe")
	health := s.health
	if health != nil {
		path, get.Query = health.EscapedPath(), health.RawQuery
	}
	resp, err := transport.RoundTrip(s.newRequest(ctx, path, get))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if 0 < resp.ContentLength && resp.ContentLength <= maxProbeBody {
		_, _ = io.Copy(io.Discard, resp.Body) // only the status counts
	}
	switch {
	case resp.StatusCode == http.StatusServiceUnavailable:
		return errors.New("it answers with 503, as while it loads")
	case health != nil && resp.StatusCode >= http.StatusBadRequest:
		return fmt.Errorf("it answers %s with %d", path, resp.StatusCode)
	}
	return nil
}
