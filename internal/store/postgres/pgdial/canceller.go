package pgdial

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// cancelTimeout is the least time for which a request to cancel may stay open. pgx allows its own requests as long.
const cancelTimeout = 15 * time.Second

// Canceller sends the requests that cancel statements. A request stays open until the server confirms it, even after
// its statement has failed, because PgBouncer 1.18 and 1.19.0 can crash if the client hangs up first. The methods of a
// Canceller may be called concurrently.
type Canceller struct {
	life   context.Context // of all requests
	hangUp context.CancelFunc

	mu       sync.Mutex // guards closed, and the start of requests
	closed   bool
	requests sync.WaitGroup
}

// OpenCanceller returns a Canceller that works until Close, also after ctx has ended.
func OpenCanceller(ctx context.Context) *Canceller {
	c := &Canceller{}
	c.life, c.hangUp = context.WithCancel(context.WithoutCancel(ctx))
	return c
}

// request asks the server to cancel the statement of conn. It does not block. The returned channel is closed once the
// server has confirmed the request, or the request has failed or timed out.
func (c *Canceller) request(conn *pgconn.PgConn, timeout time.Duration) <-chan struct{} {
	ctx, end := context.WithTimeout(c.life, timeout)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		end()
		return ctx.Done()
	}
	c.requests.Go(func() {
		defer end()
		_ = conn.CancelRequest(ctx) // if the request fails, the statement may still end by itself
	})
	return ctx.Done()
}

// Close waits for the open requests until ctx ends, and then hangs up on them. It returns once all have ended.
func (c *Canceller) Close(ctx context.Context) {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	defer c.hangUp()
	defer context.AfterFunc(ctx, c.hangUp)()
	c.requests.Wait()
}
