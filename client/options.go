package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	defaultMaxInFlight    = 65536
	mostInFlight          = 1 << 24
	defaultConnectTimeout = 20 * time.Second
	defaultRestartTimeout = time.Minute // the balancer's drain timeout of 30 s, and its start
)

// Option configures a Client.
type Option func(*options)

type options struct {
	dial           []grpc.DialOption
	credentials    credentials.TransportCredentials
	token          string
	connectTimeout time.Duration
	restartTimeout time.Duration
	maxInFlight    int
	log            *slog.Logger
	warnings       *slog.Logger // nil: slog.Default()
	tracer         trace.Tracer // nil: no spans
	http           *http.Client
	sent           func(bytes, total int64)
	middleware     []func(context.Context, *Outgoing)
	stubsOnStream  bool
}

// WithDialOptions adds gRPC options for Dial's connection. They override Dial's own. New
// ignores them. With them, the calls of Conn are plain ones; see WithStubsOnStream.
func WithDialOptions(o ...grpc.DialOption) Option {
	return func(c *options) { c.dial = append(c.dial, o...) }
}

// WithStubsOnStream lets the unary calls of Conn share a stream although you have supplied the connection or dial
// options. Such calls skip the connection's interceptors, default call options and retry policy, and all have the
// credentials with which the stream was opened. So don't use it if these differ between calls, as for tenants.
func WithStubsOnStream() Option { return func(c *options) { c.stubsOnStream = true } }

// WithTransportCredentials sets the credentials of Dial's connection, such as those for
// TLS. Default: plaintext. New ignores it.
func WithTransportCredentials(t credentials.TransportCredentials) Option {
	return func(c *options) { c.credentials = t }
}

// WithToken sends a token with every call, as "authorization: Bearer TOKEN": one that
// "reparto token new" made, or a JWT of an issuer that the balancer trusts. Without TLS,
// Dial rejects a token unless the balancer is on this machine. New ignores it.
func WithToken(token string) Option { return func(c *options) { c.token = token } }

// WithConnectTimeout limits how long a task waits for a balancer that accepts it, before
// it fails with NO_CONNECTION. Default, and for 0: 20 s; negative values are rejected.
// With less than a second, tasks may fail while a balancer restarts; see WithRestartTimeout.
func WithConnectTimeout(d time.Duration) Option {
	return func(c *options) { c.connectTimeout = d }
}

// WithRestartTimeout extends the connect timeout to d for a task that the balancer has refused
// because it is stopping, so that the task outlasts the restart. Default, and for 0: 60 s, or no
// extension if a connect timeout is set; negative values are rejected.
func WithRestartTimeout(d time.Duration) Option {
	return func(c *options) { c.restartTimeout = d }
}

// WithMaxInFlight limits how many tasks may be in flight; beyond that, Submit and
// SubmitFunc block. A task is in flight until it has its outcome and its done function
// has returned; see SubmitFunc. If the balancer's own limit for a stream is lower, that
// one applies. Default, and for 0: 65,536; the maximum is 16,777,216. Other values are
// rejected.
func WithMaxInFlight(n int) Option { return func(c *options) { c.maxInFlight = n } }

// WithLog sets the logger. It gets a line when a connection is made or lost, and when
// Wait retries. It also gets a warning for a call that succeeds but will not do what it appears
// to; see docs/reference/sdks.md. Default: slog.Default() gets the warnings, and nothing else. The client of an
// embedded balancer writes to that balancer's log, and a handler's client to the log of its worker.
func WithLog(log *slog.Logger) Option { return func(c *options) { c.log, c.warnings = log, log } }

func collect(opts []Option) (options, error) {
	o := options{credentials: insecure.NewCredentials()}
	for _, set := range opts {
		if set == nil {
			return o, errors.New("client: an option is nil")
		}
		set(&o)
	}
	if o.connectTimeout == 0 {
		o.connectTimeout, o.restartTimeout = defaultConnectTimeout, cmp.Or(o.restartTimeout, defaultRestartTimeout)
	}
	if o.maxInFlight == 0 {
		o.maxInFlight = defaultMaxInFlight
	}
	if o.log == nil {
		o.log = slog.New(slog.DiscardHandler)
	}
	switch {
	case o.connectTimeout < 0:
		return o, fmt.Errorf("client: connect timeout %v: give more than 0, or 0 for %v", o.connectTimeout, defaultConnectTimeout)
	case o.restartTimeout < 0:
		return o, fmt.Errorf("client: restart timeout %v: give more than 0, or 0 for the default", o.restartTimeout)
	case o.maxInFlight < 0 || o.maxInFlight > mostInFlight:
		return o, fmt.Errorf("client: %d in flight: give 1 to %d, or 0 for %d", o.maxInFlight, mostInFlight, defaultMaxInFlight)
	case o.credentials == nil:
		return o, errors.New("client: the transport credentials are nil")
	}
	return o, nil
}
