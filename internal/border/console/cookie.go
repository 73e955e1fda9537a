package console

import (
	"cmp"
	"net"
	"net/http"
	"strconv"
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

// cookieName returns the name of a cookie for the port at which the browser has reached the console. Browsers send a
// host's cookies to all its ports, so two consoles would otherwise replace each other's.
func cookieName(r *http.Request, name string) string {
	host, _, _ := strings.Cut(cmp.Or(r.Header.Get("X-Forwarded-Host"), r.Host), ",")
	_, port, _ := net.SplitHostPort(strings.TrimSpace(host))
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return name
	}
	return name + "-" + port
}

// usesTLS reports whether the browser sent a request by TLS, to the balancer or to a proxy.
func usesTLS(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https"
}

// isLocal reports whether the browser sent a request without TLS to its own machine. A proxy
// that ends TLS may name localhost too, but the origin of a form then has https.
func isLocal(r *http.Request) bool {
	if usesTLS(r) || strings.HasPrefix(r.Header.Get("Origin"), "https:") {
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
	if sent, err := r.Cookie(cookieName(r, localCookie)); err == nil && isLocal(r) {
		return sent.Value
	}
	if sent, err := r.Cookie(cookieName(r, secureCookie)); err == nil {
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
	c.Name = cookieName(r, c.Name)
	http.SetCookie(w, c)
}
