package httpport

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect/v2/connectgzip"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/rs/cors"
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/netaddr"
)

// Options configures a Border. A field that is zero has its default.
type Options struct {
	// MaxBodies limits the bytes of all request bodies that are being received. Default:
	// 256 MiB.
	MaxBodies int
	// BodyLimit is how long each 16 KiB of a request's body may take to arrive. Default: 1 minute.
	BodyLimit time.Duration
	// WriteLimit is how long a client may take to read a response, or an event. Default: 1
	// minute.
	WriteLimit time.Duration
	// Origins are the web origins, such as "https://app.example.com", whose pages may make
	// calls. Default: only pages of the port itself.
	Origins []string
	// Hosts are further names by which clients reach the port; see Border.Protect.
	Hosts []string
	// Proxies may name the caller of a forwarded request. Default: none.
	Proxies Proxies
	// Draining and DrainTimeout end WebSockets, as in api.RelayedMethod. Default: never.
	Draining     <-chan struct{}
	DrainTimeout time.Duration
	// CheckHost makes Protect check the Host header. It is needed unless callers are
	// identified.
	CheckHost bool
	// RequireCertificate makes Protect refuse callers without a client certificate.
	RequireCertificate bool
	// Observe is called after each request with its route, the status of the response and
	// its duration. Default: none.
	Observe func(route string, status int, took time.Duration)
	// Log receives errors for operators. Default: none.
	Log *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Origins = slices.Clone(o.Origins)
	for i, origin := range o.Origins {
		o.Origins[i] = netaddr.Origin(origin)
	}
	if o.MaxBodies == 0 {
		o.MaxBodies = 256 << 20
	}
	if o.BodyLimit == 0 {
		o.BodyLimit = time.Minute
	}
	if o.WriteLimit == 0 {
		o.WriteLimit = time.Minute
	}
	if o.Observe == nil {
		o.Observe = func(string, int, time.Duration) {}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Border serves the contract over HTTP: all unary RPCs by Connect and gRPC-Web, and the
// routes under /v1, which need no library.
type Border struct {
	*Front
	o       Options
	routes  *http.ServeMux
	own     gate // to routes
	servers gate // to the HTTP servers of workers
	errors  *connecthttp.ErrorWriter
	gzip    limitedGzip
	origins http.CrossOriginProtection
	bodies  bodies
	dropped *forward.Dropped // the headers of requests that no server gets
	// maxPayload is the largest payload of a task, and maxMessage the largest message of an
	// RPC, in bytes.
	maxPayload, maxMessage int

	mu     sync.Mutex
	open   int           // requests in progress
	closed bool          // new requests are refused
	empty  chan struct{} // closed when the last request has ended; nil before Drain
}

// CheckOrigins returns an error if one of Options.Origins is not valid.
func CheckOrigins(origins []string) error {
	for _, origin := range origins {
		// With an asterisk, the library for CORS would let pages of any matching origin read.
		if err := new(http.CrossOriginProtection).AddTrustedOrigin(netaddr.Origin(origin)); err != nil || strings.Contains(origin, "*") {
			return fmt.Errorf("%q is no web origin: give a scheme and a host, such as https://app.example.com", origin)
		}
	}
	return nil
}

// New returns a Border. Its origins must be valid.
func New(s *api.Services, o Options) *Border {
	o = o.withDefaults()
	b := &Border{Front: NewFront(s, o.Log), o: o, routes: http.NewServeMux()}
	b.maxPayload, b.maxMessage = s.MaxSizes()
	b.bodies.most = int64(o.MaxBodies)
	b.dropped = forward.NewDropped(o.Log, "a header of callers is not passed on to HTTP servers")
	b.errors = connecthttp.NewErrorWriter()
	b.gzip = limitedGzip{Compressor: connectgzip.New(), all: &b.bodies, most: int64(b.maxMessage)}
	b.addRPCs()
	b.addRoutes()
	b.own = b.newGate(b.withMethods(), b.corsFor(http.MethodGet, http.MethodPost))
	b.servers = b.newGate(http.HandlerFunc(b.forward), withCookies(b.corsFor(forward.Methods...)))
	for _, origin := range o.Origins {
		_ = b.origins.AddTrustedOrigin(origin) // CheckOrigins has accepted it
	}
	return b
}

// gate has the handlers for one kind of request, both with CORS: a browser could not read the refusal otherwise.
type gate struct {
	open, drained http.Handler
}

func (b *Border) newGate(open http.Handler, o cors.Options) gate {
	drained := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Retry-After", "1")
		b.refuse(w, r, draining)
	})
	return gate{withCORS(open, o), withCORS(drained, o)}
}

// Prefixes returns the paths that the Border serves, each with all paths below it.
func (b *Border) Prefixes() []string {
	all := []string{"/v1/"}
	for _, s := range services {
		all = append(all, "/"+s.ServiceName+"/")
	}
	return all
}

// ServeHTTP implements http.Handler.
func (b *Border) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	resp := &response{ResponseWriter: w, limit: b.o.WriteLimit}
	// By HTTP/2, the limit of the server would end requests that wait for a task. The response
	// sets its own when it begins.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // fails only in tests with a recorder
	through := b.own
	if r.Pattern == forwardRoute {
		through = b.servers
	}
	if b.enter() {
		defer b.leave()
		through.open.ServeHTTP(resp, r)
		resp.socket.end()
	} else {
		through.drained.ServeHTTP(resp, r)
	}
	route := r.Pattern
	if route == "" || route == "/" {
		route = "other" // the path is the client's: it must not become a metric
	}
	if resp.broken {
		b.o.Observe(route, http.StatusBadGateway, time.Since(began))
		abort(w, r)
	}
	b.o.Observe(route, resp.status, time.Since(began))
}

// draining refuses requests after Drain.
var draining = api.NewRefusal(codes.Unavailable, reason.Draining, "the balancer is stopping; send the request again, to the next one")

func (b *Border) enter() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.open++
	return true
}

func (b *Border) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open--; b.open == 0 && b.empty != nil {
		close(b.empty)
	}
}

// Drain refuses new requests and returns when none is in progress, or with ctx's error.
// Call it once, after the backend has drained: then no request waits for a task any more.
func (b *Border) Drain(ctx context.Context) error {
	b.mu.Lock()
	b.closed, b.empty = true, make(chan struct{})
	if b.open == 0 {
		close(b.empty)
	}
	b.mu.Unlock()
	select {
	case <-b.empty:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
