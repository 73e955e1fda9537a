package forward

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// isOfConnection reports whether a header describes one connection. name is in lower case.
func isOfConnection(name string) bool {
	switch name {
	case "connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade", "http2-settings", "expect", "host":
		return true
	}
	return false
}

// passesIn reports whether a header of a request may reach the server. name is in lower case. Cookie passes, since
// HeadersFor has chosen the cookies.
func passesIn(name string) bool {
	if isOverride(name) { // see checkOverrides
		return true
	}
	switch name {
	case "cookie2", "origin", "referer": // they are meant for the balancer
		return false
	case "forwarded", "via", "proxy", "x-forwarded", "x-real-ip", "x-client-ip", "x-cluster-client-ip", "true-client-ip",
		"cf-connecting-ip", "x-host", "x-rewrite-url": // a server may trust them as a proxy's
		return false
	}
	// Servers of the CGI kind read an underscore or a dot as a hyphen, which would evade each rule.
	return consistsOf(name, "-") && !hasAnyPrefix(name, "reparto-", "sec-", "proxy-", "x-forwarded-", "x-original-",
		"x-http-", "x-envoy-",
		"x-auth-request-", "x-amzn-oidc-", "x-goog-iap-", "cf-access-") // these four have tokens of a sign-on
}

// passesOut reports whether a header of a response may reach the caller. name is in lower case.
// Set-Cookie passes, since DecodeHead scopes each cookie.
func passesOut(name string) bool {
	if name == "set-cookie" || isOfHandshake(name) {
		return true
	}
	if !consistsOf(name, "-_.") {
		return false
	}
	name = strings.ReplaceAll(strings.ReplaceAll(name, "_", "-"), ".", "-") // as a gateway of the CGI kind would
	return !commandsProxy(name) && !actsOnOrigin(name) && !strings.HasPrefix(name, "reparto-")
}

// PassesBothWays reports whether a caller can get a header from a server, and send it back.
func PassesBothWays(name string) bool {
	name = strings.ToLower(name)
	return !isOfConnection(name) && passesOut(name) && passesIn(name)
}

// commandsProxy reports whether a header of a response is meant for a proxy or a cache before the balancer.
func commandsProxy(name string) bool {
	return strings.HasSuffix(name, "cache-control") || hasAnyPrefix(name, "proxy-", "surrogate-", "edge-control",
		"x-accel-", "x-sendfile", "x-lighttpd-", "x-litespeed-", "x-reproxy-", "x-envoy-")
}

// actsOnOrigin reports whether a header of a response changes what a browser stores, permits or loads. The console
// has the same origin as the response.
func actsOnOrigin(name string) bool {
	keepsState := hasAnyPrefix(name, "set-cookie", "set-login", "clear-site-data", "strict-transport-security",
		"public-key-pins", "expect-ct", "alt-svc", "accept-ch", "critical-ch", "use-as-dictionary", "origin-agent-cluster",
		"service-worker-", "sec-", "secure-session-", "shared-storage-", "attribution-reporting-", "ad-auction-",
		"observe-browsing-topics")
	grantsAccess := hasAnyPrefix(name, "access-control-", "cross-origin-", "timing-allow-origin", "private-network-access-",
		"activate-storage-access", "allow-csp-from", "x-permitted-cross-domain-")
	setsPolicy := hasAnyPrefix(name, "content-security-policy", "permissions-policy", "feature-policy", "referrer-policy",
		"document-policy", "document-isolation-policy", "require-document-policy", "integrity-policy", "origin-trial",
		"supports-loading-mode", "x-content-type-options", "x-content-security-policy", "x-webkit-csp", "x-frame-options",
		"x-xss-protection", "x-download-options", "x-ua-compatible")
	loads := name == "refresh" || name == "nel" || hasAnyPrefix(name, "report-to", "reporting-endpoints",
		"speculation-rules", "sourcemap", "x-sourcemap", "x-dns-prefetch-")
	return keepsState || grantsAccess || setsPolicy || loads
}

// filter returns the headers that pass, without those of the connection. The result shares nothing with all.
func filter(all http.Header, passes func(name string) bool, dropped *Dropped) http.Header {
	var ofConnection []string
	for name, values := range all {
		if strings.EqualFold(name, "Connection") {
			for option := range strings.SplitSeq(strings.Join(values, ","), ",") {
				ofConnection = append(ofConnection, strings.ToLower(strings.TrimSpace(option)))
			}
		}
	}
	passed := make(http.Header, len(all))
	for name, values := range all {
		lower := strings.ToLower(name)
		switch {
		case name == "" || isOfConnection(lower) || slices.Contains(ofConnection, lower):
		case !passes(lower) || len(lower) != len(name): // some letters outside ASCII have their lower case inside
			dropped.note(name)
		case len(values) > 0:
			name = http.CanonicalHeaderKey(name)
			passed[name] = append(passed[name], values...)
		}
	}
	return passed
}

// maxDropped is how many names a Dropped logs. Callers and servers choose the names.
const maxDropped = 256

// Dropped logs the name of each header that does not pass, once. It may be used concurrently. A nil *Dropped logs
// nothing.
type Dropped struct {
	log     *slog.Logger
	message string

	mu     sync.Mutex
	logged map[string]bool
}

// NewDropped returns a Dropped that logs with this message.
func NewDropped(log *slog.Logger, message string) *Dropped {
	return &Dropped{log: log, message: message, logged: map[string]bool{}}
}

func (d *Dropped) note(name string) {
	if d == nil || strings.HasPrefix(name, "Reparto-") { // options for the balancer
		return
	}
	name = name[:min(len(name), 100)]
	d.mu.Lock()
	isNew := !d.logged[name] && len(d.logged) < maxDropped
	if isNew {
		d.logged[strings.Clone(name)] = true
	}
	d.mu.Unlock()
	if isNew {
		d.log.Info(d.message, "header", name)
	}
}
