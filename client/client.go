// Package client is the SDK for programs that submit tasks.
//
//	c, err := client.Dial("localhost:9090")
//	if err != nil { … }
//	defer c.Close()
//	out, err := c.Submit(ctx, client.Task{Function: "sum", Payload: []byte("1,2,3")})
//
// All calls of Submit share one stream, and tasks submitted at the same moment share a
// frame. If the stream breaks, the Client opens a new one; see Submit for what happens to
// the tasks in flight. If a balancer hangs, new calls move to another one within 10 s,
// provided that a proxy or the target's addresses lead to one. Package client/admin has the
// calls for operators.
//
// A Client needs a balancer of its own release or a later one. With an older one, calls fail with
// the reason FEATURE_MISSING, and send nothing.
package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"reparto/client/internal/inflight"
	"reparto/client/internal/retry"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/dial"
	"reparto/internal/wire/failover"
	"reparto/internal/wire/netaddr"
	"reparto/internal/wire/warn"
)

// Client submits and enqueues tasks. All methods may be called concurrently.
type Client struct {
	endpoint
	owned   io.Closer          // the connection that Dial made
	life    context.Context    // ends with Close; the context of requests that serve several callers
	end     context.CancelFunc // ends life
	closing sync.Once
	lent    bool      // to handlers; only their worker closes it
	calls   sync.Pool // of Submit; not global, like batches.pool
	batches batches   // of Enqueue
	apart   apart
	waits   *retry.Waits                // of Wait and Run
	limits  atomic.Pointer[knownLimits] // for large payloads; nil: ask the balancer
	// answeredAt is when a balancer last answered the health check of a Stream; nil: ask again.
	answeredAt atomic.Pointer[time.Time]

	// stubsShareStream is false if the calls of Conn must pass through conn, for its interceptors and credentials.
	stubsShareStream bool
	warnedOfStubs    sync.Once

	warnings warn.Log

	mu        sync.Mutex // guards closed, closeErr, and most of what follows
	closed    bool
	closeErr  error // what calls return once closed is set; nil for CLIENT_CLOSED
	inFlight  inFlight
	streams   streams
	callbacks callbacks
}

// endpoint is the balancer that a Client calls.
type endpoint struct {
	target   string
	conn     grpc.ClientConnInterface
	guard    *releaseGuard  // conn, for all calls but health checks
	failover *failover.Conn // between guard and conn
	tasks    pb.TaskServiceClient
	opt      options
}

// unnamedTarget stands for the address of a connection that does not report it.
const unnamedTarget = "the balancer"

// Dial returns a Client with its own connection to a balancer, such as "localhost:9090".
// The target may also be ":9090" or a URL; https:// means TLS, by default with the system's CAs.
// Dial does not block: the first call opens the connection. Close closes it.
func Dial(target string, opts ...Option) (*Client, error) {
	if strings.TrimSpace(target) == "" {
		return nil, errors.New("client: the target is empty; give host:port")
	}
	o, err := collect(opts)
	if err != nil {
		return nil, err
	}
	target, transport, err := netaddr.Target(target)
	if err != nil {
		return nil, fmt.Errorf("client: the target: %w", err)
	}
	if transport == netaddr.TLS && o.credentials.Info().SecurityProtocol == "insecure" {
		o.credentials = credentials.NewTLS(nil)
	}
	token, err := dial.Token(o.token, target)
	if err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	own := append(dial.Options(o.credentials), token,
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second, Timeout: 10 * time.Second}),
		// The Client has its own backoff; this one must not be slower.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 5 * time.Second,
		}))
	conn, err := dial.NewClient(target, append(dial.Own(own...), o.dial...)...)
	if err != nil {
		return nil, fmt.Errorf("client: target %q: %w; give host:port", target, err)
	}
	c := newClient(conn, o)
	c.target, c.owned = target, conn
	return c, nil
}

// New returns a Client that uses conn. The caller still owns conn and closes it; after a
// break, the backoff of conn may delay the next attempt. If conn is nil, or an option is
// one that Dial would reject, every call returns INVALID_ARGUMENT with reason OPTIONS.
func New(conn grpc.ClientConnInterface, opts ...Option) *Client {
	o, err := collect(opts)
	if conn == nil {
		err = errors.Join(errors.New("client: the connection is nil"), err)
	}
	c := newClient(conn, o)
	c.target = unnamedTarget
	if named, ok := conn.(interface{ Target() string }); ok && conn != nil {
		c.target = named.Target()
	}
	if err != nil {
		c.closed, c.batches.closed = true, true
		c.inFlight.limiter.Close()
		c.closeErr = &Error{Code: codes.InvalidArgument, Reason: string(reason.Options), Message: err.Error()}
	}
	return c
}

func newClient(conn grpc.ClientConnInterface, o options) *Client {
	c := &Client{
		endpoint: endpoint{conn: conn, failover: failover.New(conn), opt: o},
		batches:  batches{wake: make(chan struct{}, maxRequests)},
		warnings: warn.Log{To: o.warnings},
	}
	c.stubsShareStream = o.stubsOnStream || dial.IsOwn(conn)
	c.inFlight = inFlight{limiter: inflight.Limiter{Bound: o.maxInFlight}, callbacks: &c.callbacks}
	c.callbacks = callbacks{mu: &c.mu, limiter: &c.inFlight.limiter, changed: make(chan struct{}, 1)}
	c.streams = streams{
		endpoint: &c.endpoint, mu: &c.mu, inFlight: &c.inFlight,
		wakeups: make(chan struct{}, 1), expiryChanged: make(chan struct{}, 1),
	}
	c.streams.state, _ = conn.(connState)
	// A request carries the tasks of many calls, so it can't use the context of one.
	c.life, c.end = context.WithCancel(context.Background())
	c.guard = &releaseGuard{ClientConnInterface: c.failover, target: &c.target, state: c.streams.state, life: c.life}
	c.tasks = pb.NewTaskServiceClient(c.guard)
	c.waits = retry.NewWaits(c.life, c.tasks, func(id string, err error) {
		c.opt.log.Info("no answer: asking again", "address", c.target, "task_id", id, "error", err)
	})
	return c
}

// Close ends the Client. It cancels the tasks in flight at the balancer; enqueued tasks
// continue. All current and later calls return an *Error with reason CLIENT_CLOSED. Close
// waits for the Client's goroutines and for done functions, so don't call it from a done
// function. Closing twice is safe. Close does nothing for the Client of FromContext.
func (c *Client) Close() error {
	if c.lent {
		return nil
	}
	return c.closeOnce()
}

func (c *Client) closeOnce() error {
	var err error
	c.closing.Do(func() { err = c.close() })
	return err
}

func (c *Client) close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.end()
	c.streams.cancel()
	c.batches.close(c)
	for _, b := range c.apart.all() {
		b.close(c)
	}
	c.streams.running.Wait() // after this, no more outcomes arrive
	c.mu.Lock()
	over := c.inFlight.fail(func(k *call) error { return c.errClosed(k.task.ID) })
	c.inFlight.limiter.Close()
	c.mu.Unlock()
	release(over)
	c.inFlight.watches.Wait()
	c.callbacks.close()
	c.waits.Close()
	c.guard.close()
	if c.owned != nil {
		return c.owned.Close()
	}
	return nil
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
