package server

import (
	"context"
	"time"
)

// awaitStop returns when the Server must drain: at once after a failure, which it returns, or when ctx has ended and
// the proxies have had Options.ShutdownDelay to move on. web may be nil.
func (s *Server) awaitStop(ctx context.Context, web *webServer, failed <-chan error) error {
	select {
	case <-ctx.Done():
	case err := <-failed:
		return err
	}
	delay := s.o.ShutdownDelay
	if delay <= 0 {
		return nil
	}
	s.rpc.TurnUnready()
	s.o.Log.Info("unready, and still serving until proxies have noticed", "shutdown_delay", delay)
	select {
	case <-time.After(delay):
	case err := <-failed:
		return err
	}
	// Running tasks need the port of a blob store in a directory, for their payloads and results.
	if web == nil || s.o.Blobs.InDirectory() {
		return nil
	}
	return s.closeHTTPListener(ctx, web, failed)
}

// connectionCheck is the interval at which closeHTTPListener counts connections.
const connectionCheck = 20 * time.Millisecond

// closeHTTPListener makes a proxy without health checks move on. It refuses new connections, and then waits for the
// open ones to end, for at most another ShutdownDelay. The drain must not begin earlier, because it refuses the
// requests that are still arriving or queued.
//
// An idle connection stays open meanwhile, and ends after its next response. Closing it could break a request that the
// proxy is just sending, and a proxy must not repeat a POST.
func (s *Server) closeHTTPListener(ctx context.Context, web *webServer, failed <-chan error) error {
	web.listenerClosed.Store(true)
	_ = s.web.Close() // Serve closes it again, and nothing depends on the error
	s.o.Log.Info("the HTTP port takes no new connections")
	limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.o.ShutdownDelay)
	defer cancel()
	check := time.NewTicker(connectionCheck)
	defer check.Stop()
	for web.connections.Load() > 0 && limit.Err() == nil {
		select {
		case <-check.C:
		case <-limit.Done():
		case err := <-failed:
			return err
		}
	}
	cancel()
	_ = web.Shutdown(limit) // closes the idle connections, and does not wait for the others
	return nil
}
