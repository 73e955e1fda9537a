package doctor

import (
	"bytes"
	"cmp"
	"net/http"
	"strings"

	"golang.org/x/net/http2"
)

// Proxies for which configuration lines are known.
const (
	haproxy = "HAProxy"
	nginx   = "Nginx"
	caddy   = "Caddy"
)

// proxyGuess describes the proxy in between, as far as it can be recognised.
type proxyGuess struct {
	name    string // haproxy, nginx or another name; empty if unknown
	version string // as reported by the proxy; may be empty
	because string // the evidence for name
	// direct is set if the balancer's own HTTP/2 settings arrive. Then any proxy in
	// between only forwards bytes.
	direct bool
}

// label returns a name for the proxy, as part of a sentence.
func (s *proxyGuess) label() string { return cmp.Or(s.version, s.name, "the server there") }

// pagesOfHAProxy are sentences from HAProxy's error pages. They identify HAProxy, which
// sends no header with its name.
var pagesOfHAProxy = []string{
	"No server is available to handle this request.",
	"The server returned an invalid or incomplete response.",
	"The server didn't respond in time.",
	"Your browser sent an invalid request.",
	"Your browser didn't send a complete request in time.",
}

// recognise draws conclusions from an answer. The strongest evidence comes first.
func (s *proxyGuess) recognise(said *http2Answer) {
	server, via := said.headers.Get("server"), said.headers.Get("via")
	known := func(name, because string) { s.name, s.because, s.direct = name, because, false }
	switch {
	case strings.HasPrefix(server, "nginx") || strings.HasPrefix(server, "openresty"):
		s.version = server
		known(nginx, "its header server: "+server)
	case strings.HasPrefix(server, caddy):
		known(caddy, "its header server: "+server)
	case strings.HasSuffix(via, " "+caddy): // the text before it is the version of HTTP
		known(caddy, "its header via: "+via)
	case server != "":
		s.version = server
		known(firstWord(server), "its header server: "+server)
	case via != "":
		known(via, "its header via: "+via)
	case pageOfHAProxy(said.body):
		known(haproxy, "the text of its error page")
	case s.name != "":
	case isHAProxy(said.settings):
		known(haproxy, "its HTTP/2 settings")
	case isOurs(said):
		s.direct = true
	}
}

// isHAProxy recognises HAProxy's settings: they offer tunnels but do not limit
// headers. Envoy's settings are similar, but limit headers; Envoy is recognised by its
// header.
func isHAProxy(settings map[http2.SettingID]uint32) bool {
	_, headers := settings[http2.SettingMaxHeaderListSize]
	_, table := settings[http2.SettingHeaderTableSize]
	return settings[http2.SettingEnableConnectProtocol] == 1 && !headers && !table
}

// isOurs recognises the HTTP/2 settings of our balancer.
func isOurs(said *http2Answer) bool {
	return said.settings[http2.SettingMaxHeaderListSize] == 64<<10 && said.settings[http2.SettingMaxFrameSize] == 16<<10 &&
		said.settings[http2.SettingInitialWindowSize] == 1<<20
}

func pageOfHAProxy(body []byte) bool {
	for _, words := range pagesOfHAProxy {
		if bytes.Contains(body, []byte(words)) {
			return true
		}
	}
	return false
}

func firstWord(s string) string {
	word, _, _ := strings.Cut(s, "/")
	return strings.TrimSpace(word)
}

// reportProxy reports the proxy in between.
func (e *examination) reportProxy() {
	p := &e.proxy
	switch {
	case p.name != "":
		e.found(Finding{
			Check: "proxy", Status: OK, Said: p.label() + " is in between, recognised by " + p.because,
			Values: map[string]any{"proxy": p.name, "because": p.because},
		})
	case p.direct:
		e.ok("proxy", "none that speaks HTTP: the HTTP/2 settings are the balancer's own")
	default:
		e.ok("proxy", "unknown: the HTTP/2 settings are neither the balancer's nor those of a known proxy")
	}
}

// pageRemedy returns the remedy for an HTTP error page instead of a gRPC answer.
func (e *examination) pageRemedy(status string) string {
	switch atoi(status) {
	case http.StatusBadGateway:
		return "let the proxy speak HTTP/2 to the balancer's gRPC port, and look whether that listens where the proxy looks for it"
	case http.StatusServiceUnavailable:
		return "the proxy takes no balancer for healthy: look whether one runs, and at the proxy's own checks of it"
	case http.StatusGatewayTimeout:
		return "the balancer does not answer the proxy in time: look whether a firewall is between them, or whether it speaks HTTP/1.1 to the gRPC port"
	case http.StatusNotFound:
		return "the proxy has no route to the balancer for /grpc.health.v1.Health/ and /reparto.v1.*: send all paths of this host and port there"
	case http.StatusRequestEntityTooLarge:
		return "lift the proxy's limit on the size of requests"
	case http.StatusUnauthorized, http.StatusForbidden:
		return "the proxy wants credentials of its own: let it leave that to the balancer"
	}
	return "dial the balancer's gRPC port, or have the proxy pass all paths of this host and port on to it by HTTP/2"
}
