package httpport

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/wire/netaddr"
)

// Protect refuses requests from web pages of other sites, which a browser that can reach the
// port would make for them. It also limits how long bodies may take.
//
// A page of another origin can send a POST without asking: it is refused unless
// Options.Origins has its origin. A page can also make its own name resolve to the address
// of this port (DNS rebinding), and then counts as a page of the port. With
// Options.CheckHost the name in the Host header must therefore be one that no stranger can
// own: an IP address, localhost or one of Options.Hosts, or, unless the request came to a
// loopback address, a name without a dot. Prometheus may use any name there.
func (b *Border) Protect(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body != http.NoBody { // unless body.Read extends it, this ends its connection, or its HTTP/2 stream
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(b.o.BodyLimit))
		}
		if err := b.check(r); err != nil {
			b.refuse(w, r, b.services.Refusals.Call(peerOf(r.Context(), r.RemoteAddr), err))
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (b *Border) check(r *http.Request) error {
	switch {
	case b.o.CheckHost && !b.knownHost(r):
		return api.NewRefusal(codes.PermissionDenied, reason.HostNotAllowed,
			fmt.Sprintf("the balancer is not known as %q: start it with --http-host %s, or with --auth", r.Host, hostname(r.Host)))
	case !b.knownOrigin(r):
		return api.NewRefusal(codes.PermissionDenied, reason.OriginNotAllowed,
			fmt.Sprintf("pages of %q may not make calls: start the balancer with --http-origin and that origin", r.Header.Get("Origin")))
	case b.o.RequireCertificate && CallerOf(r).Credentials().Certificate == nil:
		return api.NewRefusal(codes.Unauthenticated, reason.NoCredentials, "show a client certificate, as the gRPC port wants")
	}
	return nil
}

// knownOrigin reports whether a request has no effects, or comes from no page of another site.
func (b *Border) knownOrigin(r *http.Request) bool {
	endsAtBalancer := isPreflight(r) && len(b.o.Origins) > 0
	if r.Pattern == forwardRoute && !endsAtBalancer { // at a worker's server, even a GET may have effects
		r = &http.Request{Method: http.MethodPost, URL: r.URL, Host: r.Host, Header: r.Header}
	}
	return b.origins.Check(r) == nil
}

// isPreflight reports whether a browser asks if a page may make a request (CORS).
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != ""
}

// hostname returns a Host header without its port, in its normal form.
func hostname(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return netaddr.Host(host)
}

func (b *Border) knownHost(r *http.Request) bool {
	name := hostname(r.Host)
	if _, err := netip.ParseAddr(name); err == nil || name == "localhost" || slices.ContainsFunc(b.o.Hosts, func(h string) bool { return hostname(h) == name }) {
		return true
	}
	tcp, ok := admission.SocketAddr(LocalAddr(r.Context())).(*net.TCPAddr)
	if !ok {
		return true // no browser can reach a Unix socket
	}
	return !tcp.IP.IsLoopback() && (!strings.Contains(name, ".") || r.URL.Path == "/metrics")
}
