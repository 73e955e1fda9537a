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
	sending atomic.Int64 // when the current send began, as the time since began; 0 if there is none
}

// startSendWatch returns a sendWatch. The caller must stop its ticker.
func startSendWatch(limit time.Duration) *sendWatch {
	return &sendWatch{ticker: time.NewTicker(max(limit/4, time.Millisecond)), limit: limit, began: time.Now()}
}

func (w *sendWatch) send(stream grpc.ServerStream, message any) error {
	w.sending.Store(int64(time.Since(w.began)) + 1)
	defer w.sending.Store(0)
	return stream.SendMsg(message)
}

// blocked reports whether the current send has reached the limit.
func (w *sendWatch) blocked() bool {
	since := w.sending.Load()
	return since > 0 && time.Since(w.began)-time.Duration(since) >= w.limit
}
