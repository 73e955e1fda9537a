package forwarder

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"reparto/internal/wire/forward"
	"reparto/internal/wire/loop"
	"reparto/worker"
)

const (
	probeInterval = time.Second
	probeTimeout  = 5 * time.Second
	// remindAfter is how often the log repeats that the server is not ready.
	remindAfter = time.Minute
)

var errUnavailable = errors.New("it answers with 503, as while it loads")

// Serve calls run each time that the server is ready, until ctx ends or run returns for another reason than the
// server. run must call worker.Run with the handlers and Options.Forwards. Serve may be called concurrently, once for
// each balancer.
func (s *Server) Serve(ctx context.Context, log *slog.Logger, run func(context.Context, worker.Handlers) error) error {
	handlers := worker.Handlers{s.Function: handler{s, log}.handle}
	for s.awaitReady(ctx, log) {
		if err := run(ctx, handlers); !errors.Is(err, forward.ErrNotReady) {
			return err
		}
		loop.Sleep(ctx, probeInterval)
	}
	return nil
}

// awaitReady probes the server until it is ready. It returns false if ctx ends first.
func (s *Server) awaitReady(ctx context.Context, log *slog.Logger) bool {
	var warned time.Time
	for {
		err := s.probe(ctx)
		switch {
		case ctx.Err() != nil:
			return false
		case err == nil:
			log.Info("the server is ready", "url", s.URL())
			return true
		case time.Since(warned) >= remindAfter:
			log.Warn("the server is not ready, so the worker takes no requests", "url", s.URL(), "error", err)
			warned = time.Now()
		}
		loop.Sleep(ctx, probeInterval)
	}
}

// probe returns nil if the server answers a GET of its URL with any status but 503.
func (s *Server) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := s.transport.RoundTrip(s.newRequest(ctx, forward.Request{Method: http.MethodGet, Header: http.Header{}}))
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // only the status counts
	if resp.StatusCode == http.StatusServiceUnavailable {
		return errUnavailable
	}
	return nil
}
