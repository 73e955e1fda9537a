package api

import (
	"context"
	"maps"
	"time"

	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/netaddr"
)

// Forwarded is what the HTTP border adds to a request for a worker's HTTP server.
type Forwarded struct {
	// Socket is the caller's end of the WebSocket that the request asks for, or nil. It needs neither Method nor Metadata.
	Socket *RelayedMethod
	// HasTimeout says that the caller has chosen the time limit.
	HasTimeout bool
}

// ForwardTimeout returns the time limit of a forwarded request that sets none.
func (s *Tasks) ForwardTimeout(isHandshake bool) time.Duration {
	if isHandshake {
		return s.limits.MaxTimeout
	}
	return min(max(forwardTimeout, s.limits.DefaultTimeout), s.limits.MaxTimeout)
}

// forwardTimeout is the default time limit of a forwarded request. That of other calls would cut long answers.
const forwardTimeout = time.Hour

// prepareForwarded completes the task of a request for a worker's HTTP server. f is nil if the caller has written the
// request's metadata itself, at another door.
func prepareForwarded(ctx context.Context, t *task.Task, f *Forwarded) error {
	t.RunAtMostOnce() // a server gets a request once, by whichever door
	switch {
	case f == nil && forward.IsHandshake(t.Metadata):
		return Invalid("metadata", "asks for a WebSocket, which needs the balancer's HTTP port; connect to "+
			forward.Route(t.Function)+" there")
	case f == nil:
		t.Metadata = maps.Clone(t.Metadata)
		forward.SetCaller(t.Metadata, netaddr.IP(remote(ctx)))
	case f.Socket != nil:
		t.Relayed, t.HasNoTimeLimit = true, !f.HasTimeout
		who, function := admission.From(ctx), t.Function
		return Refuse(who.Require(func() error { return who.MaySubmit(function) }))
	}
	return nil
}
