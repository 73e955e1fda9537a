// Package failover keeps a balancer that hangs from holding a client's calls. A process that is
// frozen, or a machine that is lost, breaks no connection: its calls just get no answer. Another
// balancer may be there for a new call, behind a proxy or under another address of the same name.
// Calls also leave a balancer that stops, or whose store fails.
//
//	tasks := pb.NewTaskServiceClient(failover.New(conn))
//
// docs/internals/sdks.md has the rules, which all SDKs follow.
package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"reparto/internal/wire/dial"
)

const (
	// Trust is for how long a sign of life counts: what must not be sent twice is sent no later.
	Trust = time.Second
	// patience is how long a call may be without an answer before its balancer is suspected.
	patience = 3 * time.Second
	// checkLimit is longer than the time after which the shipped proxies give up a health check.
	checkLimit = 3 * time.Second
	// bytesPerSecond is the throughput that a call is allowed for.
	bytesPerSecond = 1 << 20
)

// Patience returns how long to wait for a sign of life after sending so many bytes.
func Patience(bytes int64) time.Duration {
	return patience + time.Duration(float64(bytes)/bytesPerSecond*float64(time.Second))
}

// afterSilent returns the patience after so many tries in a row were silent. It grows, so that a
// slow balancer or network gets through in the end.
func afterSilent(tries int) time.Duration { return patience << min(max(tries-1, 0), 4) }

// Conn is a connection whose calls move on if their balancer hangs; see Invoke and NewStream. Its
// methods may be called concurrently, and leave no goroutine behind.
type Conn struct {
	conn grpc.ClientConnInterface
	// silentStreams counts the streams in a row that were given up before their first response.
	silentStreams atomic.Int32
	// worked has the methods that have succeeded.
	worked sync.Map
	moves  moves

	checking chan struct{} // holds a token during a check, and guards the rest
	checked  time.Time     // when the last check ended
	answered bool
}

// New returns a Conn that makes its calls on conn.
func New(conn grpc.ClientConnInterface) *Conn {
	return &Conn{conn: conn, checking: make(chan struct{}, 1)}
}

// Check prepares the way to another balancer, and reports whether anything answers. It makes a
// health check, from whose timeout a proxy can learn that a balancer hangs. If no answer comes,
// later calls get a new connection. Concurrent calls share one check.
func (c *Conn) Check(ctx context.Context) bool { return c.checkSince(ctx, time.Now()) }

// checkSince is Check, but accepts the result of a check that ended after since.
func (c *Conn) checkSince(ctx context.Context, since time.Time) bool {
	if _, dials := c.conn.(interface{ GetState() connectivity.State }); !dials {
		return true // the program's own implementation, which may know only Reparto's calls
	}
	select {
	case c.checking <- struct{}{}:
		defer func() { <-c.checking }()
	case <-ctx.Done():
		return false
	}
	if c.checked.After(since) {
		return c.answered
	}
	answered := c.answers(ctx) || c.answers(dial.OnNewConnection(ctx))
	if ctx.Err() != nil {
		return false
	}
	c.checked, c.answered = time.Now(), answered
	return answered
}

// answers reports whether a health check ends in time, with whatever status.
func (c *Conn) answers(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	// Not a deadline: a proxy that is passed one ends the call itself, which looks like an answer.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(checkLimit, cancel).Stop()
	_, err := healthpb.NewHealthClient(c.conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.WaitForReady(false))
	return ctx.Err() == nil && status.Code(err) != codes.DeadlineExceeded
}

// alarm runs a function after a delay.
type alarm struct {
	timer *time.Timer
	ended chan struct{}
}

func after(d time.Duration, f func()) alarm {
	ended := make(chan struct{})
	return alarm{ended: ended, timer: time.AfterFunc(d, func() {
		defer close(ended)
		f()
	})}
}

// stop reports whether the function has begun. If so, it calls interrupt and waits for the
// function's end. Call it once.
func (a alarm) stop(interrupt func()) (begun bool) {
	if a.timer.Stop() {
		return false
	}
	interrupt()
	<-a.ended
	return true
}
