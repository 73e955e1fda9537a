package grpcport

import (
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// sendWatch detects a client that does not read its stream. Only returning from the handler
// ends a send that blocks. So another goroutine sends, and the handler calls blocked at each
// tick.
type sendWatch struct {
	ticker  *time.Ticker
	limit   time.Duration
	began   time.Time
	sending atomic.Bool
	movedAt atomic.Int64 // when a send last began or bytes last moved, as the time since began
}

// startSendWatch returns a sendWatch. The caller must stop its ticker.
func startSendWatch(stream grpc.ServerStream, limit time.Duration) *sendWatch {
	w := &sendWatch{ticker: time.NewTicker(max(limit/4, time.Millisecond)), limit: limit, began: time.Now()}
	onProgress(stream, w.moved)
	return w
}

func (w *sendWatch) send(stream grpc.ServerStream, message any) error {
	w.moved()
	w.sending.Store(true)
	defer w.sending.Store(false)
	return stream.SendMsg(message)
}

func (w *sendWatch) moved() { w.movedAt.Store(int64(time.Since(w.began))) }

// blocked reports whether the current send has made no progress for the limit.
func (w *sendWatch) blocked() bool {
	return w.sending.Load() && time.Since(w.began)-time.Duration(w.movedAt.Load()) >= w.limit
}
