package api

import (
	"context"
	"log/slog"
	"sync"
	"uuid"

	"reparto/internal/core/task"
)

// taskLog logs each task and each client connection at level debug. At other levels it
// costs nothing.
type taskLog struct {
	log *slog.Logger
	on  bool
}

func newTaskLog(log *slog.Logger) *taskLog {
	return &taskLog{log, log.Enabled(context.Background(), slog.LevelDebug)}
}

// received logs a task before it is submitted. A task without an ID gets one here,
// because the log line must contain it.
func (l *taskLog) received(ctx context.Context, t *task.Task) {
	if !l.on {
		return
	}
	if t.ID == "" {
		t.ID = uuid.NewV7().String()
	}
	if c, ok := ctx.Value(connKey{}).(*connection); ok {
		c.client.Do(func() { l.log.DebugContext(ctx, "client connected", "remote", remote(ctx)) })
	}
	l.log.DebugContext(ctx, "task received", "task_id", t.ID, "remote", remote(ctx))
}

// worker logs a worker that connected over the network.
func (l *taskLog) worker(ctx context.Context, remote string) {
	if _, tcp := ctx.Value(connKey{}).(*connection); l.on && tcp {
		l.log.DebugContext(ctx, "worker connected", "remote", remote)
	}
}

// Received logs, at level debug, a task that is about to be submitted. It may assign the
// task's ID.
func (s *Tasks) Received(ctx context.Context, t *task.Task) {
	if s.log.on { // checked here to avoid the call
		s.log.received(ctx, t)
	}
}

// WorkerConnected logs, at level debug, a worker that connected over the network.
func (s *Tasks) WorkerConnected(ctx context.Context, remote string) { s.log.worker(ctx, remote) }

func (l *taskLog) sent(id string) {
	if l.on {
		l.log.Debug("result sent", "task_id", id)
	}
}

// connection records whether a connection was logged as a client's.
type connection struct{ client sync.Once }

type connKey struct{}

// WithConnection returns the context of a new connection, so that "client connected" is
// logged once per connection.
func WithConnection(ctx context.Context) context.Context {
	return context.WithValue(ctx, connKey{}, &connection{})
}
