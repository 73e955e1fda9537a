package server

import (
	"context"
	"fmt"
	"time"
)

// startSlow is the interval at which a slow start is logged.
const startSlow = 10 * time.Second

// ListenContext binds all ports, opens the store and starts the dispatcher. Requests are
// served only after Run is called. If a port is in use, the error names it.
//
// ListenContext returns as soon as ctx ends, even if the disk hangs. Whatever was opened
// is then closed when the disk responds. A returned Server does not depend on ctx.
func ListenContext(ctx context.Context, o Options) (*Server, error) {
	type result struct {
		s   *Server
		err error
	}
	done := make(chan result)
	go func() {
		s, err := openServer(ctx, o, inheritance{})
		select {
		case done <- result{s, err}:
		case <-ctx.Done():
			if err == nil {
				_ = s.Close() // the caller has returned, and no request was served
			}
		}
	}()
	began, slow := time.Now(), time.NewTicker(startSlow)
	defer slow.Stop()
	for {
		select {
		case r := <-done:
			return r.s, r.err
		case <-ctx.Done():
			return nil, fmt.Errorf("stopped before it served: %w", context.Cause(ctx))
		case <-slow.C:
			if o.Log != nil {
				o.Log.Warn("still starting: the store is opened and read", "store", o.StoreName(), "since", began)
			}
		}
	}
}
