package dial

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
)

// Shared lends a worker's connection to a client for its handlers. It travels in their contexts,
// so that neither SDK imports the other.
type Shared struct {
	Conn    grpc.ClientConnInterface
	Tracers trace.TracerProvider // nil: no spans
	Log     *slog.Logger         // for warnings; nil: slog.Default()

	mu     sync.Mutex
	client io.Closer
	closed bool
}

type sharedKey struct{}

// In returns a context in which SharedIn finds s.
func (s *Shared) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, sharedKey{}, s)
}

// SharedIn returns the connection of the worker that made ctx; nil if none did.
func SharedIn(ctx context.Context) *Shared {
	s, _ := ctx.Value(sharedKey{}).(*Shared)
	return s
}

// Client returns the one client of the connection, and calls open if there is none yet. After
// Close, that client is closed.
func (s *Shared) Client(open func() io.Closer) io.Closer {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client == nil {
		if s.client = open(); s.closed {
			_ = s.client.Close() // it has made no call
		}
	}
	return s.client
}

// Close closes the client, if there is one. It leaves Conn open.
func (s *Shared) Close() {
	s.mu.Lock()
	client := s.client
	s.closed = true
	s.mu.Unlock()
	if client != nil {
		_ = client.Close() // only a client with a connection of its own can fail
	}
}
