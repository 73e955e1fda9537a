package forwarder

import (
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"reparto/internal/wire/dial"
	"reparto/internal/wire/forward"
)

// addresses translates between the server's addresses and the caller's, for one request.
type addresses struct {
	server  *Server
	request forward.Request
}

func (a addresses) public() forward.Public {
	return forward.Public{Function: a.server.Function, Origin: a.request.Origin}
}

// announce sets the headers by which the server knows its caller, and can write its public address into a body.
func (a addresses) announce(h http.Header) {
	if a.request.Caller.IsValid() {
		h.Set("X-Forwarded-For", a.request.Caller.String())
	}
	h.Set("X-Forwarded-Prefix", a.server.Function)
	if scheme, host, isKnown := strings.Cut(a.request.Origin, "://"); isKnown {
		h.Set("X-Forwarded-Proto", scheme)
		h.Set("X-Forwarded-Host", host)
	}
}

// translate replaces the server's own addresses in a head by those at the balancer. An address beside the URL becomes
// its bare path, which forward.Head.Encode does not let pass.
func (a addresses) translate(head forward.Head) {
	head.MapCookiePaths(a.belowURL)
	head.MapAddresses(func(address string) string {
		withoutFragment, _, _ := strings.Cut(address, "#")
		to, isAbsolute := a.resolve(withoutFragment)
		if to == nil {
			return address
		}
		rest, isBelow := a.belowURL(to.EscapedPath())
		if !isBelow {
			return a.refused(to.EscapedPath())
		}
		query := url.URL{RawQuery: to.RawQuery, ForceQuery: to.ForceQuery}
		path := a.server.Function + rest + query.String() + address[len(withoutFragment):]
		// A path is right behind any proxy. But programs pass a link to their client as it is, so it keeps its form.
		if isAbsolute && !head.IsRedirect() {
			return a.request.Origin + path
		}
		return path
	})
}

// refused returns a path that is not below the function's, for a path that is not below the server's URL.
func (a addresses) refused(path string) string {
	path = "/" + strings.TrimLeft(path, "/")
	if strings.HasPrefix(path, a.server.Function) {
		return "/"
	}
	return path
}

// strayInPath matches what must be escaped in a path. For a path with any of it, url.URL forgets all escapes, such as
// that of a slash.
var strayInPath = regexp.MustCompile(`[^-\w.~!$&'()*+,;=:@\[\]/%]`)

// escapeStray escapes the characters of an address that must not be in its path, and leaves its escapes as they are.
func escapeStray(address string) string {
	path, _, _ := strings.Cut(address, "?")
	return strayInPath.ReplaceAllStringFunc(path, url.PathEscape) + address[len(path):]
}

// resolve returns where an address leads from the request, or nil unless that is the server or the balancer.
func (a addresses) resolve(address string) (to *url.URL, isAbsolute bool) {
	base := a.server.base
	reference, err := url.Parse(escapeStray(address))
	if err != nil {
		return nil, false
	}
	asked := url.URL{Scheme: base.Scheme, Host: base.Host, RawQuery: a.request.Query}
	asked.RawPath = escapeStray(a.server.pathOf(a.request))
	asked.Path, _ = url.PathUnescape(asked.RawPath) // it has passed forward.CheckPath
	to = asked.ResolveReference(reference)
	isWeb := to.Scheme == "http" || to.Scheme == "https"
	isOwn := forward.SameHost(to, base) || a.public().HasHost(to) || isLocal(to) && isLocal(base) && to.Port() == base.Port()
	if !isWeb || !isOwn || to.Host == "" {
		return nil, false
	}
	return to, reference.IsAbs()
}

// isLocal reports whether a URL has one of the names by which a server knows its own machine.
func isLocal(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return dial.Loopback(u.Host) || err == nil && ip.IsUnspecified()
}

// belowURL returns what follows the server's URL in a path. A server that reads X-Forwarded-Prefix has put that before
// the URL's path, or in its place.
func (a addresses) belowURL(path string) (rest string, isBelow bool) {
	own, function := strings.TrimSuffix(a.server.base.EscapedPath(), "/"), a.server.Function
	if own != "" && path == own && path != a.server.base.EscapedPath() { // no request leads there without the slash
		return "", false
	}
	for _, prefix := range []string{function + own, function, own} {
		rest, found := strings.CutPrefix(path, prefix)
		if found && (rest == "" || rest[0] == '/') {
			return rest, true
		}
	}
	return "", false
}
