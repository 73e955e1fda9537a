package console

import (
	"net"
	"net/http"
	"strings"

	"reparto/internal/text/loopback"
	"reparto/internal/wire/netaddr"
)

// Names of the cookie with the ID of a session. The prefix of secureCookie makes browsers accept
// it only from a secure origin, and send it to no other host. Safari does not count
// http://localhost as secure, so plain HTTP on the browser's own machine has localCookie.
const (
	secureCookie = "__Host-reparto"
	localCookie  = "reparto"
)

// isLocal reports whether the browser sent a request without TLS to its own machine. A proxy
// that ends TLS may name localhost too, but the origin of a form then has https.
func isLocal(r *http.Request) bool {
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" || strings.HasPrefix(r.Header.Get("Origin"), "https:") {
		return false
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = r.Host
	}
	host = netaddr.Host(host)
	return loopback.IsHost(host) || strings.HasSuffix(host, ".localhost") // unlike Go, browsers ask no DNS for these
}

// sessionID returns the value of the cookie; empty if the request has none.
func sessionID(r *http.Request) string {
	if sent, err := r.Cookie(localCookie); err == nil && isLocal(r) {
		return sent.Value
	}
	if sent, err := r.Cookie(secureCookie); err == nil {
		return sent.Value
	}
	return ""
}

// setCookie sets the cookie for that many seconds; -1 deletes it.
func setCookie(w http.ResponseWriter, r *http.Request, id string, seconds int) {
	c := &http.Cookie{Name: secureCookie, Value: id, Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode, MaxAge: seconds}
	if isLocal(r) {
		c.Name, c.Path, c.Secure = localCookie, "/console/", false
	}
	http.SetCookie(w, c)
}
